package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"sluice/loadtest"
)

// Every cluster has three nodes, and every topic has a replica on each.
const nodeCount, partitionCount = 3, 12

// A system takes part in the comparison, with processes of its own.
type system interface {
	name() string
	version(context.Context) (string, error)
	// start starts the system's cluster, with no data of earlier times. It serves all runs of a table.
	start(context.Context) error
	// cluster returns the addresses and processes of that cluster.
	cluster() target
	// open starts the other processes that one run needs, and adds them to t.
	open(ctx context.Context, t *target, x row, topic string) error
	// stop ends the cluster and removes its data, also after a start that has failed.
	stop()
}

// A part is a set of servers that a workload needs.
type part int

const (
	brokerPart  part = 1 << iota // the gateway, or Mosquitto
	clusterPart                  // with brokerPart, messages are forwarded to it
	bridgePart
)

// A target is what one run sends its load to.
type target struct {
	brokers     []string
	nodes       []int              // the process ids of the cluster
	topicConfig map[string]*string // for the run's topic

	others          loadtest.Nodes // the processes of this run only
	mqtt            string
	broker          *loadtest.Node // the gateway, or Mosquitto
	gateway, bridge *loadtest.Node // nil unless the run has them
	forwarder       *loadtest.Node
	survivors       []string // the MQTT addresses of the servers that can take over from broker
}

func (t *target) close() {
	t.others.End()
	_ = os.RemoveAll(t.others.Data) // the next benchmark clears the directory first
}

// logs returns the end of the logs that explain why messages are not forwarded.
func (t *target) logs() (text string) {
	for _, n := range []*loadtest.Node{t.broker, t.forwarder, t.bridge} {
		if n != nil {
			text += "\n" + n.Name + ": " + n.LogTail()
		}
	}
	return text
}

// systems returns the columns of a table. Sluice is the first.
func (r *run) systems(p protocol) []system {
	build := func(title, binary, dir string) system {
		nodes := loadtest.Nodes{Binary: binary, Data: filepath.Join(r.Data, dir)}
		return &sluice{Nodes: nodes, title: title, edgeConfig: r.EdgeConfig}
	}
	ours, theirs := build("Sluice", r.Sluice, oursDir), &apacheKafka{kafkaIn(r.Data, r.kit)}
	switch {
	case r.Against != "":
		return []system{build(r.Sluice, r.Sluice, oursDir), build(r.Against, r.Against, againstDir)}
	case r.Alone:
		return []system{ours}
	case p == kafka:
		return []system{ours, theirs, fsyncKafka{theirs}}
	case p == replicated:
		return []system{ours, &nats{}, &nats{syncs: true}}
	case p == mqtt:
		return []system{ours, mosquitto{}}
	default:
		return []system{ours, &telegrafStack{apacheKafka: theirs}}
	}
}

// sluice is a build of Sluice: three core nodes, and a gateway and a bridge for the runs that need them.
type sluice struct {
	loadtest.Nodes
	title, edgeConfig string
}

func (s *sluice) name() string    { return s.title }
func (s *sluice) cluster() target { return target{brokers: s.Brokers(), nodes: s.PIDs()} }

func (s *sluice) version(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, s.Binary, "version").Output()
	if err != nil {
		return "", err
	}
	f := strings.Fields(string(out)) // sluice 0.1.0 go1.26 linux/amd64
	if len(f) < 2 {
		return "", fmt.Errorf("no version in %q", out)
	}
	return f[1], nil
}

func (s *sluice) start(ctx context.Context) (err error) {
	s.Count = nodeCount
	if s.Port, err = freePorts(0, 1, 2, 10, 11, 12, 20, 21, 22); err != nil {
		return err
	}
	return s.Start(ctx)
}

func (s *sluice) stop() {
	s.End()
	_ = os.RemoveAll(s.Data) // the next run clears the directory first
}

func (s *sluice) open(ctx context.Context, t *target, x row, topic string) error {
	if x.needs&brokerPart == 0 {
		return nil
	}
	if x.protocol == replicated {
		return s.openReplicated(ctx, t, topic)
	}
	port, err := freePorts(0, 1, 2)
	if err != nil {
		return err
	}
	dir, core := t.others.Data, strings.Join(t.brokers, ",")
	config := filepath.Join(dir, "edge.yaml")
	text := fmt.Sprintf("name: %s\nrouting: [{filter: '#', topic: %[1]s}]\n%s\n", topic, s.edgeConfig)
	if err := os.WriteFile(config, []byte(text), 0o644); err != nil {
		return fmt.Errorf("write the gateway's configuration: %w", err)
	}
	t.mqtt = loopback(port)
	t.gateway, err = t.others.Add(ctx, "edge", loopback(port+1), s.Binary, "edge", "-c", config, "--core", core,
		"--data", filepath.Join(dir, "edge"), "--mqtt", t.mqtt, "--http", loopback(port+1), "--websocket", "")
	if t.broker = t.gateway; err != nil || x.needs&bridgePart == 0 {
		return err
	}
	t.bridge, err = t.others.Add(ctx, "bridge", loopback(port+2), s.Binary, "bridge", "--core", core,
		"--data", filepath.Join(dir, "bridge"), "--page", loopback(port+2), "--topics", topic)
	return err
}

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// Ports are taken from below those that the kernel gives to clients.
const (
	portMin, portMax = 15_000, 32_000
	portTries        = 100
)

// freePorts returns a port that is free together with those at these distances from it.
func freePorts(distances ...int) (int, error) {
	for range portTries {
		base := portMin + rand.IntN(portMax-portMin)
		if free(base, distances) {
			return base, nil
		}
	}
	return 0, errors.New("no free ports")
}

func free(base int, distances []int) bool {
	for _, d := range distances {
		l, err := net.Listen("tcp", loopback(base+d))
		if err != nil {
			return false
		}
		defer l.Close()
	}
	return true
}
