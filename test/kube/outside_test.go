//go:build cluster

package kube

import (
	"context"
	"crypto/tls"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

func TestOutside_NeedsOnlyTheServicesOfThePods(t *testing.T) {
	onPlane(t, planeOptions{addOns: true, zoneLabels: true, quickDNS: true}, func(k *plane) {
		k.installProduction("  bootstrap-wait: 0s\n  kafka-allow-anonymous: true\n  kafka-allow-plaintext: true\n")
		k.write("outside.yaml", doctest.Blocks(t, "docs/kubernetes.md", "yaml")[0])
		const outside = upgrade + "-f outside.yaml "
		contains(t, k.sh(outside), "vtop-0.kafka.example.com:9094,")
		k.fails(upgrade, "add outside.host to confirmChanges")
		k.fails(outside+"--set replicas=4", "first upgrade with outside.services=4")
		k.fails(outside+"--set tls.caSecret=both,tls.certManager.issuerRef.name=corp", "first upgrade only tls.caSecret")
		k.fails("helm rollback vtop 1", "outside.host would change from", "vtop/reapply")
		k.stops(0, func() { k.sh(reapply + outside + "--set outside.services=4") })

		k.asAdmin()
		seed, dial := kgo.SeedBrokers("vtop-0.kafka.example.com:9094"), k.dialFromOutside()
		secure := kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			config := k.trusting("ca.crt")
			config.ServerName, _, _ = net.SplitHostPort(address)
			client := tls.Client(conn, config)
			return client, client.HandshakeContext(ctx)
		})
		l := k.startLoad(seed, secure, k.adminLogin())
		for lacks, options := range map[string][]kgo.Opt{
			"a login": {seed, secure}, "TLS": {seed, kgo.Dialer(dial), k.adminLogin()},
		} {
			stranger := must(kgo.NewClient(append(options, kgo.RequestRetries(0))...))
			if _, err := kadm.NewClient(stranger).BrokerMetadata(t.Context()); err == nil {
				t.Errorf("a client without %s is served", lacks)
			}
			stranger.Close()
		}
		l.during("a fourth pod and a roll, seen from outside", func() {
			k.stops(3, func() { k.sh(outside + "--set replicas=4,settings.default-ranges=7") })
		})
		l.verify()
	})
}

// dialFromOutside knows only the names that external-dns would take from the Services.
func (k *plane) dialFromOutside() func(ctx context.Context, network, address string) (net.Conn, error) {
	services := map[string]string{}
	for line := range strings.Lines(k.sh(`kubectl get services --field-selector spec.type=LoadBalancer -o 'jsonpath=` +
		`{range .items[*]}{.metadata.annotations.external-dns\.alpha\.kubernetes\.io/hostname} ` +
		`{.spec.clusterIP}{"\n"}{end}'`)) {
		words := strings.Fields(line)
		services[words[0]+":9094"] = words[1] + ":9094"
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if services[address] == "" {
			k.t.Errorf("a client outside was sent to %s, but knows only %v", address, services)
		}
		return new(net.Dialer).DialContext(ctx, network, services[address])
	}
}
