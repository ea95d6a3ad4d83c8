package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/certdir"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// certFiles names the files that a command has written.
type certFiles struct {
	Cert string `json:"cert_file"`
	Key  string `json:"key_file"`
}

func certCommand(o *options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cert",
		Short: "Create TLS certificates for a cluster",
		Long: `Creates a certificate authority (CA) for a cluster, and certificates for its nodes and operators. When vtopd has
--tls-cert, --tls-key and --tls-ca, its peer and admin ports use mutual TLS. A certificate is valid for one node name.

  vtopctl cert init --dir certs
  vtopctl cert issue n1 --dir certs --host 10.0.0.1
  vtopctl cert issue alice --dir certs --operator
  vtopctl cert issue prometheus --dir certs --operator --role viewer
  vtopctl cert issue billing --dir certs --client
  vtopctl cert issue screen --dir certs --server --host screen.example.com

A node's certificate opens the peer port, and an operator's the admin port. So give Kafka clients one from --client, and
a console that serves browsers one from --server.
Don't copy ca.key to the nodes. You need it only to issue certificates.`,
	}
	cmd.AddCommand(certInitCommand(o), certIssueCommand(o))
	return cmd
}

func certInitCommand(o *options) *cobra.Command {
	var dir, name string
	var days int
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Create the certificate authority of a cluster",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			valid, err := validity(days)
			if err != nil {
				return err
			}
			ca, pair, err := certdir.NewAuthority(dir, name, valid)
			if err != nil {
				return err
			}
			if err := certdir.Create(pair); err != nil {
				return err
			}
			var files certFiles
			files.Cert, files.Key = certdir.Paths(dir, certdir.CA)
			return o.print(cmd, files, func(w io.Writer) {
				fmt.Fprintf(w, "%s and %s made, valid until %s\n", files.Cert, files.Key, display.Moment(ca.NotAfter()))
			})
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "certs", "directory to write to")
	cmd.Flags().StringVar(&name, "name", "vtop", "common name of the authority")
	cmd.Flags().IntVar(&days, "days", certdir.AuthorityDays, "days of validity")
	return cmd
}

var operatorRoles = map[string]tlsid.Role{"viewer": tlsid.Viewer, "admin": tlsid.Operator}

// validity converts --days.
func validity(days int) (time.Duration, error) {
	const most = 100_000 // a time.Duration ends at 292 years
	if days < 1 || days > most {
		return 0, usagef("--days %d: want 1 to %d", days, most)
	}
	return time.Duration(days) * 24 * time.Hour, nil
}

type issueFlags struct {
	dir, role                string
	hosts                    []string
	days                     int
	operator, client, server bool
}

func certIssueCommand(o *options) *cobra.Command {
	f := issueFlags{role: "admin"}
	cmd := &cobra.Command{
		Use:   "issue NAME",
		Short: "Issue a certificate for a node, an operator, a Kafka client or a console",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			cert, key, holder, err := f.issue(cmd, args[0])
			if err != nil {
				return usagef("%w", err)
			}
			if err := certdir.Create(certdir.Pair(f.dir, args[0], cert, key)); err != nil {
				return err
			}
			var files certFiles
			files.Cert, files.Key = certdir.Paths(f.dir, args[0])
			if !f.operator && !f.client && !f.server {
				fmt.Fprintln(cmd.ErrOrStderr(), "note: a node's certificate gives full access to the cluster, so keep it on "+
					"that node; for a console, issue one with --server")
			}
			return o.print(cmd, files, func(w io.Writer) {
				fmt.Fprintf(w, "%s and %s made for %s\n", files.Cert, files.Key, holder)
			})
		},
	}
	cmd.Flags().StringVar(&f.dir, "dir", "certs", "directory of the authority; the certificate is written there")
	cmd.Flags().StringSliceVar(&f.hosts, "host", nil,
		"DNS name or IP address of the node or server, for Kafka clients and browsers; may be repeated")
	cmd.Flags().IntVar(&f.days, "days", certdir.CertificateDays, "days of validity")
	cmd.Flags().BoolVar(&f.operator, "operator", false, "issue the certificate for a user of vtopctl instead of a node")
	cmd.Flags().BoolVar(&f.client, "client", false,
		"issue the certificate for a Kafka client; it gives no access to the admin and peer ports")
	cmd.Flags().BoolVar(&f.server, "server", false,
		"issue a certificate that only serves, as for console --listen-tls-cert; it gives no access to any port")
	cmd.Flags().Var(input.KeywordFlag(&f.role), "role",
		"role of an operator: viewer may only read, admin may do everything")
	completeFlag(cmd, "role", cobra.FixedCompletions([]string{"viewer", "admin"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// issue returns a certificate, its key, and a description of its holder.
func (f *issueFlags) issue(cmd *cobra.Command, name string) (cert, key []byte, holder string, _ error) {
	ca, err := certdir.ReadAuthority(f.dir)
	if err != nil {
		return nil, nil, "", err
	}
	req, err := f.request(cmd, name)
	if err != nil {
		return nil, nil, "", err
	}
	if f.client {
		cert, key, err = ca.IssueClient(name, req.Valid, time.Now())
		return cert, key, fmt.Sprintf("Kafka client %s, with the subject CN=%[1]s,O=%s", name, tlsid.ClientOrganization), err
	}
	if f.server {
		cert, key, err = ca.IssueServer(req, time.Now())
		return cert, key, fmt.Sprintf("server %s at %s", name, strings.Join(req.Hosts, ", ")), err
	}
	cert, key, err = ca.Issue(req, time.Now())
	return cert, key, fmt.Sprintf("%s %s", req.Role, name), err
}

func (f *issueFlags) request(cmd *cobra.Command, name string) (req tlsid.Request, err error) {
	req.Subject = tlsid.Subject{Role: tlsid.Node, Name: vtop.NodeName(name)}
	switch known, ok := operatorRoles[f.role]; {
	case !ok:
		return req, fmt.Errorf("--role %q: want viewer or admin", f.role)
	case f.server && (f.operator || f.client || cmd.Flags().Changed("role")):
		return req, errors.New("a certificate that only serves has no role: omit --operator, --client and --role")
	case f.server && len(f.hosts) == 0:
		return req, errors.New("--server needs --host: the name or IP address that browsers use")
	case f.client && (f.operator || cmd.Flags().Changed("role") || len(f.hosts) > 0):
		return req, errors.New("a Kafka client's certificate has no role and no host: omit --operator, --role and --host")
	case f.operator:
		req.Role = known
	case cmd.Flags().Changed("role"):
		return req, errors.New("a node's certificate has no --role: add --operator")
	}
	for _, text := range f.hosts {
		domain, wildcard := strings.CutPrefix(text, "*.")
		host, err := input.Host(domain)
		if err != nil {
			return req, fmt.Errorf("--host: %w, without a port", err)
		} else if wildcard {
			host = "*." + host
		}
		req.Hosts = append(req.Hosts, host)
	}
	req.Valid, err = validity(f.days)
	return req, err
}
