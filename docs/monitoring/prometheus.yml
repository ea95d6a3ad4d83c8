# A Prometheus configuration for one vtop cluster. Add one job per cluster, each with a name that starts with "vtop".
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - rules.yml

scrape_configs:
  - job_name: vtop
    static_configs:
      - targets: [n1.example.com:9642, n2.example.com:9642, n3.example.com:9642] # the admin port of every node
    # Remove the rest if the nodes run without --tls-cert.
    scheme: https
    tls_config:
      ca_file: /etc/prometheus/vtop/ca.crt
      cert_file: /etc/prometheus/vtop/prometheus.crt
      key_file: /etc/prometheus/vtop/prometheus.key
