apiVersion: v2
name: vtop
description: A replicated commit log for any Kafka client
type: application
# "make release" replaces both versions with that of the build.
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.30.0-0"
home: https://github.com/vtop-log/vtop
