package sim

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/topics"
	"sluice/cmd/internal/authority"
	"sluice/cmd/internal/authority/issuer"
	"sluice/cmd/internal/coreconf"
	"sluice/cmd/internal/sim/report"
	"sluice/core/acl"
	"sluice/core/devicemsg"
	"sluice/core/revocation"
	"sluice/core/systopic"
)

const (
	// trialLimit is for a procedure and its checks. It covers several timeouts of requests on half-open connections.
	trialLimit = 10 * time.Minute
	// certificateLifetime is long enough that no trial reaches a renewal by accident.
	certificateLifetime = 2 * time.Hour
	// gatewaysPort has client certificates and roles, as after `sluice init`. The operator uses kafkaPort.
	gatewaysPort  = 9094
	readingsTopic = "mqtt"
	// sharedBy is the number of seeds that share the messages of an installation, or the nodes' writes. There are over
	// a hundred, and each trial takes 20 MB that are never freed.
	sharedBy = 4
)

// procedure is something that a gateway must finish although it is interrupted. A value serves one trial.
type procedure interface {
	// prepare brings a new host to the state before the first step.
	prepare(ctx context.Context) error
	// run does what an operator would, and returns once the procedure has ended.
	run(ctx context.Context) error
	// verify returns what is wrong after all faults have ended.
	verify(ctx context.Context, cuts int) error
	// phases returns the names of the phases, and phase the index of the one that the gateway's state shows.
	phases() []string
	phase() int
	// dialling reports whether the calling goroutine, which opens a connection to the core, works for the procedure.
	dialling() bool
}

type named[T any] struct {
	name  string
	value T
}

func namesOf[T any](list []named[T]) (names []string) {
	for _, n := range list {
		names = append(names, n.name)
	}
	return names
}

// among returns the elements that a scenario names, or all.
func among[T any](list []named[T], names string) []named[T] {
	only := report.Names(names)
	return slices.DeleteFunc(slices.Clone(list), func(n named[T]) bool {
		return len(only) > 0 && !slices.Contains(only, n.name)
	})
}

var procedureKinds = []named[func(*remote) procedure]{
	{"join", func(h *remote) procedure { return &joining{h: h} }},
	{"join-running", func(h *remote) procedure { return &joining{h: h, running: true} }},
	{"join-replacement", func(h *remote) procedure { return &joining{h: h, replaces: true} }},
	{"renewal", func(h *remote) procedure { return &renewing{h: h} }},
	{"renewal-expired", func(h *remote) procedure { return &renewing{h: h, expired: true} }},
	{"download", newDownload},
	{"update", updateTo(goodVersion)},
	{"update-no-start", updateTo(noStartVersion)},
	{"update-crash", updateTo(crashVersion)},
	{"update-offline", updateTo(offlineVersion)},
}

// sweep is a run that repeats one procedure, each time on a new host, and cuts each trial one step later.
type sweep struct {
	*world
	procedure named[func(*remote) procedure]
	fault     named[cutKind]
	lastCut   position
	// The next trial cuts the gap-th step after lastCut, and later ones every every-th.
	gap, every int

	clients *process
	skipped time.Duration // by all wall clocks
	root    *x509.Certificate
	ledger  *issuer.Store
	sender  *kgo.Client
	store   artifacts
	hosts   []*remote
	arrived map[string]int64               // the number of each host's latest reading in the core
	states  map[string]*devicemsg.Progress // of the commands
}

// runFleet takes the procedures and the faults in turn, so that consecutive seeds cover all pairs.
func (w *world) runFleet(clients *process) {
	procedures, faults := among(procedureKinds, w.scenario.Workloads), among(cutKinds, w.scenario.Faults)
	turn, n := w.result.Seed-1, uint64(len(procedures))
	s := &sweep{
		world: w, procedure: procedures[turn%n], fault: faults[turn/n%uint64(len(faults))], clients: clients, every: 1,
		arrived: map[string]int64{}, states: map[string]*devicemsg.Progress{}, store: newArtifacts(w),
	}
	switch at, installs := s.fault.value.at, hasPrefix(s.procedure.name, []string{"download", "update"}); {
	case w.scenario.Every > 0:
		s.every = w.scenario.Every
	case at == nodeWrite || at == message && installs:
		s.every = sharedBy
	}
	s.gap = 1 + int(turn/n/uint64(len(faults))%uint64(s.every))
	w.workloads, w.result.Workloads = []workload{s}, []string{s.procedure.name, s.fault.name}
	s.createCertificates()
	if w.setUp(); w.failed() {
		return
	}
	if s.run(context.Background()); w.failed() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), recoveryLimit)
	defer cancel()
	w.forAllWorkloads(ctx, "verify", workload.verify)
}

// createCertificates writes the nodes' files. They never change, so they are on the real disk.
func (s *sweep) createCertificates() {
	root := must(authority.New("root"))
	for name, pair := range map[string]authority.Pair{
		"root.pem":       {Cert: must(root.Pair()).Cert},
		"node.pem":       must(root.Sign("node", 1000*24*time.Hour, s.nodeIPs()...)),
		"gateway-ca.pem": must(root.NewGatewayCA()),
	} {
		check(os.WriteFile(name, slices.Concat(pair.Cert, pair.Key), 0o600))
	}
	s.root = must(revocation.Authorities("root.pem"))[0]
}

func (s *sweep) configureNode(c *coreconf.Core, ip string) {
	c.Listeners = []coreconf.Listener{{
		Name: "GATEWAYS", Listen: fmt.Sprint(ip, ":", gatewaysPort),
		TLS: coreconf.Certificate{Cert: "node.pem", Key: "node.pem", CA: "root.pem"},
	}}
	c.Enrolment = coreconf.Enrolment{Cert: "gateway-ca.pem", Key: "gateway-ca.pem", Validity: certificateLifetime}
	c.ACL = coreconf.ACL{
		SuperUsers: []string{acl.Anonymous}, VerifyGatewayNames: true,
		Roles: map[string]coreconf.Role{acl.RoleGateway: {Users: []string{"User:gateway/*"}, Write: []string{readingsTopic}}},
	}
}

func (s *sweep) setup(ctx context.Context) error {
	options := s.kafkaOptions("administrator")
	s.sender = must(kgo.NewClient(options...))
	s.ledger = issuer.NewStore(func(own ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(slices.Concat(options, own)...)
	})
	err := errors.Join(s.createTopic(ctx, readingsTopic, 1, map[string]string{"retention.ms": "-1"}),
		topics.Ensure(ctx, s.operator.kafka, systopic.CommandStates))
	go s.follow()
	return err
}

// follow notes what arrives in the core.
func (s *sweep) follow() {
	client := s.kafka("follower", kgo.ConsumeTopics(readingsTopic, systopic.CommandStates))
	for {
		for r := range client.PollFetches(context.Background()).RecordsAll() {
			if r.Topic == readingsTopic {
				read := parseNumbered(r)
				s.arrived[read.Writer] = read.Number
			} else if status := must(devicemsg.ParseStatus(r.Value)); s.states[status.ID] != nil {
				s.states[status.ID].Add(status)
			}
		}
	}
}

// run makes trials until one has no step left to cut.
func (s *sweep) run(ctx context.Context) {
	for more := true; more && !s.failed(); {
		ctx, cancel := context.WithTimeout(ctx, trialLimit)
		t := s.newTrial()
		s.await(ctx, "a trial", func() {
			var err error
			if more, err = t.run(ctx); err != nil {
				s.failf(s.procedure.name, "%s, after %q: %v", t.h.name, t.cuts, err)
			}
		})
		cancel()
	}
}

// verify checks that the log has each acknowledged reading, and no reading twice or out of order.
func (s *sweep) verify(ctx context.Context) error {
	records, err := s.readAll(ctx, readingsTopic)
	if err != nil {
		return err
	}
	stored := map[string][]int64{}
	for _, r := range records {
		read := parseNumbered(r)
		if list := stored[read.Writer]; len(list) > 0 && read.Number <= list[len(list)-1] {
			return fmt.Errorf("reading %d of %s is stored after %d", read.Number, read.Writer, list[len(list)-1])
		}
		stored[read.Writer] = append(stored[read.Writer], read.Number)
	}
	for _, h := range s.hosts {
		for _, n := range h.acknowledged {
			if !slices.Contains(stored[h.name], n) {
				return fmt.Errorf("reading %d of %s was acknowledged, and is lost", n, h.name)
			}
			s.count("records acknowledged")
		}
	}
	return nil
}

// skip advances all wall clocks. Simulating the time would be too slow.
func (s *sweep) skip(by time.Duration) {
	s.logf("all clocks advance by %v", by)
	s.skipped += by
	processes := []*process{s.clients}
	for _, m := range s.machines {
		m.clockError, processes = s.skipped, append(processes, m.process)
	}
	for _, h := range s.hosts {
		processes = append(processes, h.child, h.command)
	}
	for _, p := range processes {
		if p != nil {
			p.ClockError = int64(s.skipped)
		}
	}
}
