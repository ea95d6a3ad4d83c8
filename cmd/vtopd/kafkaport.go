package main

import (
	"context"
	"fmt"
	"net"

	"github.com/vtop-log/vtop/cluster/inspect"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/kafka"
)

// serveKafka runs the Kafka server until ctx ends or a fatal error occurs.
//
// The ports stay closed until the node is a member of its cluster, which can take indefinitely. Until then it could
// only hold requests and drop connections. Clients take that for wrong settings and give up their records, whereas a
// refused connection makes them try another node.
func (d *daemon) serveKafka(ctx context.Context) error {
	server, err := d.newKafka()
	if err != nil {
		return err
	}
	d.kafka.Store(server)
	d.operators.WatchTraffic(server.Traffic())
	d.operators.WatchConnections(server.Connections, d.cfg.kafka.MaxConnections, d.limitOrigin)
	d.operators.WatchMemory(server.MemoryWaits)
	inside.Of(d.node).Importer().WatchSettings(func() map[string]string { return inside.Of(server).BrokerSettings() })
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if d.cfg.redirectClients {
		go inside.Of(server).RedirectAroundSilence(ctx, d.node)
	}
	refused, admitted := d.node.Meta().Admission()
	announced, failed := make(chan error, 1), make(chan error, len(d.listeners))
	for err == nil {
		select {
		case <-refused:
			refused = nil
			d.log.Warn("the Kafka port stays closed until the cluster admits this node")
		case <-admitted:
			refused, admitted = nil, nil
			err = d.listenKafka(server, d.listeners[:1], failed)
			go func() { announced <- d.node.AnnounceListeners(ctx) }()
		case closing := <-announced: // clients of the other listeners can only now find this node
			if closing == nil {
				err = d.listenKafka(server, d.listeners[1:], failed)
			}
		case <-inside.Of(d.node).CutOffChanged():
			inside.Of(server).SetCutOff(inside.Of(d.node).WhyCutOff() != "")
		case <-ctx.Done():
			d.log.Info("stopping: transferring leases to other nodes first")
			return nil
		case err = <-d.node.Fatal():
		case err = <-failed:
		}
	}
	return err
}

func (d *daemon) newKafka() (*kafka.Server, error) {
	d.registry.MustRegister(inspect.NewCollector(d.node))
	d.registry.MustRegister(inspect.NewConsumerCollector(d.node, d.cfg.metricsMaxGroupSeries))
	d.registry.MustRegister(d.operators.ForecastMetrics(d.cfg.metricsMaxGroupSeries))
	cfg := withListeners(d.cfg.kafka, d.listeners)
	cfg.Audit = d.audit
	for _, l := range d.listeners {
		warnIfOpen(d.log, l.kafkaAddr, l.kafka)
	}
	return kafka.New(cfg, kafka.OnCluster(d.node), d.registry, d.log)
}

// tryKafkaPorts finds an address that is in use or not of this machine, before the node joins.
func (d *daemon) tryKafkaPorts() error {
	for _, l := range d.listeners {
		port, err := net.Listen("tcp", l.kafkaAddr)
		if err != nil {
			return fmt.Errorf("kafka port: %w", err)
		}
		defer port.Close() // only at the end, so that two listeners cannot overlap
	}
	return nil
}

// listenKafka opens ports. failed receives an error for each when it closes.
func (d *daemon) listenKafka(server *kafka.Server, listeners []*listener, failed chan<- error) error {
	for _, l := range listeners {
		port, err := net.Listen("tcp", l.kafkaAddr)
		if err != nil {
			return fmt.Errorf("kafka port: %w", err)
		}
		go func() { failed <- fmt.Errorf("kafka port: %w", server.ServeListener(l.number-1, port)) }()
		d.openPorts.Add(1)
		d.log.Info("listening for Kafka clients", "addr", port.Addr(), "tls", l.kafka.TLS != nil, "client_auth",
			l.kafkaClientAuth, "sasl_mechanisms", l.kafka.Logins.Mechanisms)
	}
	return nil
}

// kafkaPortsOpen reports whether every port is open that the cluster's feature level allows.
func (d *daemon) kafkaPortsOpen() bool {
	open := int(d.openPorts.Load())
	return open == len(d.listeners) || open > 0 && d.node.ListenersRefused() != nil
}
