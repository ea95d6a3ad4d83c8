package node

import (
	"context"
	"fmt"
	"net"

	"github.com/vtop-log/vtop/cluster/inspect"
	"github.com/vtop-log/vtop/kafka"
)

// serveKafka runs the Kafka server until ctx ends or a fatal error occurs.
//
// The ports stay closed until the node is a member of its cluster, which can take indefinitely. Until then it could
// only hold requests and drop connections. Clients take that for wrong settings and give up their records, whereas a
// refused connection makes them try another node.
func (n *Node) serveKafka(ctx context.Context, server *kafka.Server) (err error) {
	if n.cfg.RedirectClients {
		n.watchers.Go(func() { server.RedirectAroundSilence(ctx, n.Cluster) })
	}
	refused, admitted := n.Cluster.Meta().Admission()
	announced, failed := make(chan error, 1), make(chan error, len(n.listeners))
	first := min(1, len(n.listeners))
	for err == nil {
		select {
		case <-refused:
			refused = nil
			n.log.Warn("the Kafka port stays closed until the cluster admits this node")
		case <-admitted:
			refused, admitted = nil, nil
			err = n.listenKafka(server, n.listeners[:first], failed)
			n.watchers.Go(func() { announced <- n.Cluster.AnnounceListeners(ctx) })
		case closing := <-announced: // clients of the other listeners can only now find this node
			if closing == nil {
				err = n.listenKafka(server, n.listeners[first:], failed)
			}
		case <-n.Cluster.CutOffChanged():
			server.SetCutOff(n.Cluster.WhyCutOff() != "")
		case <-ctx.Done():
			n.log.Info("stopping: transferring leases to other nodes first")
			return nil
		case err = <-n.Cluster.Fatal():
		case err = <-failed:
		}
	}
	return err
}

func (n *Node) newKafka() (*kafka.Server, error) {
	if err := n.tryKafkaPorts(); err != nil {
		return nil, err
	}
	n.registry.MustRegister(inspect.NewCollector(n.Cluster))
	n.registry.MustRegister(inspect.NewConsumerCollector(n.Cluster, n.cfg.MetricsMaxGroupSeries))
	n.registry.MustRegister(n.operators.ForecastMetrics(n.cfg.MetricsMaxGroupSeries))
	cfg := withListeners(n.cfg.Kafka, n.listeners)
	cfg.Audit = n.cfg.Audit
	for _, l := range n.listeners {
		warnIfOpen(n.log, l.KafkaAddr, l.Kafka)
	}
	server, err := kafka.New(cfg, kafka.OnCluster(n.Cluster), n.registry, n.log)
	if err != nil {
		return nil, err
	}
	n.kafka.Store(server)
	n.operators.WatchTraffic(server.Traffic())
	n.operators.WatchConnections(server.Connections, n.cfg.Kafka.MaxConnections, n.cfg.LimitOrigin)
	n.operators.WatchMemory(server.MemoryWaits)
	n.Cluster.Importer.WatchSettings(func() map[string]string { return server.BrokerSettings() })
	return server, nil
}

// tryKafkaPorts finds an address that is in use or not of this machine, before the node joins.
func (n *Node) tryKafkaPorts() error {
	for _, l := range n.listeners {
		port, err := net.Listen("tcp", l.KafkaAddr)
		if err != nil {
			return fmt.Errorf("kafka port: %w", err)
		}
		defer port.Close() // only at the end, so that two listeners cannot overlap
	}
	return nil
}

// listenKafka opens ports. failed receives an error for each when it closes.
func (n *Node) listenKafka(server *kafka.Server, listeners []*Listener, failed chan<- error) error {
	for _, l := range listeners {
		port, err := n.listen(l.KafkaAddr)
		if err != nil {
			return fmt.Errorf("kafka port: %w", err)
		}
		go func() { failed <- fmt.Errorf("kafka port: %w", server.ServeListener(l.number-1, port)) }()
		n.openPorts.Add(1)
		n.log.Info("listening for Kafka clients", "addr", port.Addr(), "tls", l.Kafka.TLS != nil, "client_auth",
			l.KafkaClientAuth, "sasl_mechanisms", l.Kafka.Logins.Mechanisms)
	}
	return nil
}

// kafkaPortsOpen reports whether every port is open that the cluster's feature level allows.
func (n *Node) kafkaPortsOpen() bool {
	open := int(n.openPorts.Load())
	return open == len(n.listeners) || open > 0 && n.Cluster.ListenersRefused() != nil
}
