package imports

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Refuse returns an error with the operator's next step.
func Refuse(hint, message string) *adminapi.Error {
	return &adminapi.Error{Code: adminapi.CodeConflict, Message: message, Hint: hint}
}

// Explain adds the cause and the next step to an error of a Client.
func Explain(err error) *adminapi.Error {
	if explained, ok := errors.AsType[*adminapi.Error](err); ok {
		return explained
	}
	var network *net.OpError
	switch text := err.Error(); {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return Refuse("at the source, allow the login's user Read and DescribeConfigs on the topic",
			"the source's ACLs deny access to the topic")
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return Refuse("at the source, allow the login's user Describe on the group. If it reads none of the topics, add "+
			"--ignore-group to finish", "the source's ACLs hide the offsets")
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return Refuse("at the source, allow the login's user Describe on the cluster, and DescribeConfigs for its "+
			"quotas and settings",
			"the source's ACLs deny access to the cluster")
	case errors.Is(err, kerr.SecurityDisabled):
		return Refuse("", "the source does not use ACLs")
	case errors.Is(err, kerr.UnstableOffsetCommit):
		return Refuse("stop the application, and wait until its transaction has ended",
			"an open transaction at the source has offsets for it")
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		return Refuse("the copy is kept; if it is no longer needed, remove it with vtopctl topic delete",
			"the source no longer has the topic")
	case errors.Is(err, kerr.SaslAuthenticationFailed), errors.Is(err, kerr.UnsupportedSaslMechanism):
		return Refuse("correct user, password or sasl-mechanism in the login file; nodes read it again by themselves",
			"the source refuses the login: "+text)
	case errors.Is(err, kerr.IllegalSaslState):
		return Refuse("remove user and password from the login file, or use another port",
			"the source's port has no logins with a password: "+text)
	case isTooOld(err):
		return Refuse("an import needs the requests of Kafka 0.11 or later", "the source's version lacks a request: "+text)
	case errors.As(err, new(x509.HostnameError)):
		return Refuse("use a host name of the certificate. If it has the name only in its CN, set tls-host-check = "+
			`"common-name" in the login file, or "off" if it has none. Its chain is still verified`,
			"the source's certificate is not for this host: "+text)
	case strings.Contains(text, "insecure algorithm"): // the library wraps no error for it
		return Refuse("issue the certificates again with SHA-256, or add each broker's own certificate to the file tls-ca",
			"the source's certificate has a signature that proves nothing, such as SHA-1: "+text)
	case strings.Contains(text, "failed to parse certificate"):
		return Refuse("issue the certificate again, or give the import another listener of the source",
			"the source's certificate is invalid, although older libraries accept it: "+text)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return Refuse("set tls-ca in the login file to the source's CA",
			"the source's certificate is not trusted: "+text)
	case errors.As(err, &network) && network.Op == "remote error", strings.Contains(text, "tls: server selected"):
		return Refuse("check tls-cert and tls-key in the login file, and that the source offers TLS 1.2 or later with ECDHE",
			"the source refuses the TLS handshake: "+text)
	case errors.As(err, new(*kerr.Error)):
		return Refuse("check the source's brokers and partitions", "the source answers "+text)
	case errors.As(err, new(*kgo.ErrFirstReadEOF)), errors.As(err, new(tls.RecordHeaderError)), errors.Is(err, io.EOF),
		errors.Is(err, syscall.ECONNRESET):
		return Refuse("if the broker is running, check that --login has TLS and a user exactly if its port needs them",
			"the source closes the connection: "+text)
	default:
		return Refuse("check that the source runs, that --from has its Kafka ports, that its advertised addresses can be "+
			"reached, and whether it needs TLS (--login)", "the source cannot be reached: "+text)
	}
}

// isTooOld reports whether the broker does not have a request. The library does not export its error for that.
func isTooOld(err error) bool {
	return err != nil && (errors.Is(err, kerr.UnsupportedVersion) || strings.Contains(err.Error(), "broker is too old"))
}

// CopyAgain is the next step for a copy that cannot continue.
const CopyAgain = "the copy is kept; save what you need of it with vtopctl topic copy, then run vtopctl topic " +
	"delete, and the import copies the topic again"

// CheckCluster refuses another cluster than the expected one.
func (m SourceMetadata) CheckCluster(want string) error {
	if m.Cluster == want {
		return nil
	}
	return Refuse("run vtopctl import start again with the addresses of the source, or vtopctl import cancel",
		"the addresses belong to cluster "+m.Cluster+", but the source is cluster "+want)
}

// CheckID refuses a topic that has replaced the expected one. An id that is zero matches all.
func (t SourceTopic) CheckID(want vtop.TopicID) error {
	if t.Err != nil || want.IsZero() || t.ID == want {
		return t.Err
	}
	return Refuse(CopyAgain, "the topic was deleted and created again at the source")
}
