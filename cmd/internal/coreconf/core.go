// Package coreconf is the configuration of a core node. It is separate from package conf, so that gateways do not link
// the metadata and ACL packages.
package coreconf

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"sluice/cmd/internal/conf"
	"sluice/core/auth/principal"
)

// Core is the configuration of a core node. Flags of `sluice core` stand above it.
type Core struct {
	ID            int32      `yaml:"id"`                  // unique in the cluster; 0 or more
	Data          string     `yaml:"data"`                // the data directory
	Kafka         string     `yaml:"kafka"`               // where clients connect
	Advertise     string     `yaml:"advertise"`           // what clients are told; "" for what kafka says
	Login         Login      `yaml:"login"`               // how the clients of kafka log in
	Listeners     []Listener `yaml:"listeners,omitempty"` // further ones for clients
	Node          string     `yaml:"node"`                // where other nodes connect
	AdvertiseNode string     `yaml:"advertiseNode"`       // what other nodes are told; "" for what node says
	HTTP          string     `yaml:"http"`                // /metrics, /healthz, /status; "" for none
	HTTPHosts     []string   `yaml:"httpHosts,omitempty"` // further names that the Host header may have
	OpenMetrics   bool       `yaml:"openMetrics"`         // /metrics needs no login when the rest of http does
	Profiles      bool       `yaml:"profiles"`            // serve /debug/pprof/ too
	Rack          string     `yaml:"rack"`
	Join          []string   `yaml:"join"` // node addresses of the cluster: an empty data directory joins it, other nodes find each other there when all have moved
	PIDFile       string     `yaml:"pidFile"`
	// Replace takes the id of a node whose data directory is lost, for this start alone.
	Replace bool `yaml:"-"`
	// FoundAfter is how long the node listens for members of an older cluster before it begins one.
	FoundAfter time.Duration `yaml:"-"`
	// ReserveBytes of the data directory's disk stay free: with less, no records are taken for shards that have no majority on other disks. 0 for 1 GiB or a twentieth
	// of the disk, whichever is less, but at least what the node may have in flight.
	ReserveBytes int64   `yaml:"reserveBytes"`
	Limits       Limits  `yaml:"limits"`
	Scrub        Scrub   `yaml:"scrub"`
	Topics       Topics  `yaml:"topics"`
	TLS          CoreTLS `yaml:"tls"`
	// LoginMax is how long a login holds (connections.max.reauth.ms); 0: as long as the connection.
	LoginMax  time.Duration `yaml:"loginMax"`
	FirstUser FirstUser     `yaml:"firstUser"`
	Tokens    conf.Tokens   `yaml:"tokens"`
	ACL       ACL           `yaml:"acl"`
	Audit     Audit         `yaml:"audit"`
	Log       conf.Log      `yaml:"log"`
	// SchemaRegistry is the listener of the schema registry.
	SchemaRegistry SchemaRegistry `yaml:"schemaRegistry"`
	// Properties are Kafka broker settings, such as transaction.max.timeout.ms. Use the same on all nodes.
	Properties Properties `yaml:"properties,omitempty"`
}

// Scrub says how the segments on the disk are read again in the background and compared with their checksums.
type Scrub struct {
	BytesPerSecond int64         `yaml:"bytesPerSecond"` // while the node is at work; four times as much after its start and while it is idle; -1: never
	Interval       time.Duration `yaml:"interval"`       // from the beginning of one pass over everything to the next
}

// Topics says what a topic gets when its creator does not say.
type Topics struct {
	Partitions        int32 `yaml:"partitions"`
	ReplicationFactor int16 `yaml:"replicationFactor"` // 0 for three, or as many as there are nodes
	OffsetsPartitions int32 `yaml:"offsetsPartitions"` // of __consumer_offsets
}

// CoreTLS has the certificates of a node; empty means plain text.
type CoreTLS struct {
	Kafka Certificate `yaml:"kafka"`
	Node  Certificate `yaml:"node"` // both ends show theirs
	HTTP  Certificate `yaml:"http"` // of the port http; with a CA, a client's certificate is a login there
	// RevocationList is a file with the lists (CRL) of the authorities of all listeners. It is read again when it changes.
	RevocationList string `yaml:"revocationList"`
	// NodeOptional lets nodes speak without TLS, too, while a cluster is moved to it.
	NodeOptional bool `yaml:"nodeOptional"`
}

// Certificate names PEM files. They are read again when they change.
type Certificate struct {
	Cert string `yaml:"cert"`
	Key  string `yaml:"key"`
	CA   string `yaml:"ca"` // who signs the other end's certificate
}

// Limits bound what clients can make a node do.
type Limits struct {
	Connections        int   `yaml:"connections"`        // of clients (max.connections); 0 for three fifths of the files that the process may open
	ConnectionsPerHost int   `yaml:"connectionsPerHost"` // from one address (max.connections.per.ip); 0 for no bound of its own
	RequestBytes       int64 `yaml:"requestBytes"`       // memory of all requests that are being read or answered (queued.max.request.bytes); 0 for 512 MiB
	UnsentBytes        int   `yaml:"unsentBytes"`        // that the system holds of a client's answers when the client stops reading (as socket.send.buffer.bytes); 0 for 256 KiB
}

// Audit says where the log goes of who did what.
type Audit struct {
	File  string `yaml:"file"`  // gets JSON lines; "" for the node's log
	Topic bool   `yaml:"topic"` // also sluice.audit, once the cluster has users or ACLs
}

// foundAfter is enough for the leader of a cluster that goes on without this node: it calls twice a second.
const foundAfter = 1500 * time.Millisecond

// Limits of the fields.
const (
	reserveBytesMin = 1 << 20  // what a node writes to say goodbye has to fit
	partitionsMax   = 10_000   // of one topic by default; more is surely a mistake
	requestBytesMin = 64 << 20 // a few batches of every size have to fit
	unsentBytesMin  = 16 << 10 // less wakes the node for every few packets
	unsentBytesMax  = 64 << 20
	scrubBytesMin   = 64 << 10
	scrubMin        = time.Second
	replicationMax  = 9 // more voters make every write slower and nothing safer
)

// DefaultCore is a node on localhost that begins a cluster of its own.
func DefaultCore() Core {
	return Core{
		ID: 1, Data: "data", Kafka: "127.0.0.1:9092", Node: "127.0.0.1:9093", HTTP: "127.0.0.1:9644",
		FoundAfter: foundAfter,
		Scrub:      Scrub{BytesPerSecond: 8 << 20, Interval: 24 * time.Hour},
		Topics:     Topics{Partitions: 3, OffsetsPartitions: 10},
		Tokens:     conf.DefaultTokens(),
		// Clusters without authentication know everybody by this name: their first ACL must not stop them.
		ACL: ACL{SuperUsers: []string{"User:ANONYMOUS"}, AllowEveryone: true}, Audit: Audit{Topic: true}, OpenMetrics: true,
		Log: conf.DefaultLog(),
	}
}

// Validate names the field and the value that are wrong.
func (c *Core) Validate() error {
	if c.ID < 0 {
		return fmt.Errorf("id: %d: must be 0 or more", c.ID)
	}
	if c.Data == "" {
		return errors.New("data: must name a directory")
	}
	if c.ReserveBytes != 0 && c.ReserveBytes < reserveBytesMin {
		return fmt.Errorf("reserveBytes: %d: must be 0 (automatic) or at least %d", c.ReserveBytes, reserveBytesMin)
	}
	if err := errors.Join(c.Scrub.validate(), c.Limits.validate(), c.Properties.validate()); err != nil {
		return err
	}
	if err := c.SchemaRegistry.validate(); err != nil {
		return err
	}
	for _, a := range []struct{ field, value string }{{"kafka", c.Kafka}, {"node", c.Node}, {"http", c.HTTP}} {
		if a.value == "" && a.field != "node" {
			continue
		}
		if err := conf.CheckAddress(a.field, a.value); err != nil {
			return err
		}
	}
	if host, port, _ := net.SplitHostPort(c.Node); port == "0" && net.ParseIP(host) == nil && host != "localhost" || port == "0" && wildcard(c.Node) {
		return fmt.Errorf("node: %q: the port must not be 0, because it is advertised to other nodes", c.Node)
	}
	for i, addr := range c.Join {
		if err := conf.CheckAddress(fmt.Sprintf("join[%d]", i), addr); err != nil {
			return err
		}
	}
	if c.Replace && len(c.Join) == 0 {
		return errors.New("replace: requires the `join` setting: set `join` to the addresses of other cluster nodes")
	}
	return errors.Join(checkAdvertised("advertise", c.Advertise), checkAdvertised("advertiseNode", c.AdvertiseNode), c.validateListeners(),
		c.validateLogins(), c.Topics.validate(), c.TLS.validate(), c.validateHTTP(), c.validateRevocations(), c.ACL.validate(), c.Log.Validate())
}

// wildcard tells an address that means every interface.
func wildcard(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}

func (s Scrub) validate() error {
	switch {
	case s.BytesPerSecond != -1 && s.BytesPerSecond < scrubBytesMin:
		return fmt.Errorf("scrub.bytesPerSecond: %d: must be -1 (no scrubbing) or at least %d",
			s.BytesPerSecond, scrubBytesMin)
	case s.Interval < scrubMin:
		return fmt.Errorf("scrub.interval: %s: must be at least %s", s.Interval, scrubMin)
	}
	return nil
}

func (l Limits) validate() error {
	switch {
	case l.Connections < 0:
		return fmt.Errorf("limits.connections: %d: must be 0 (automatic) or more", l.Connections)
	case l.ConnectionsPerHost < 0:
		return fmt.Errorf("limits.connectionsPerHost: %d: must be 0 (unlimited) or more", l.ConnectionsPerHost)
	case l.RequestBytes != 0 && l.RequestBytes < requestBytesMin:
		return fmt.Errorf("limits.requestBytes: %d: must be at least %d, or 0 for the default of 512 MiB",
			l.RequestBytes, requestBytesMin)
	case l.UnsentBytes != 0 && (l.UnsentBytes < unsentBytesMin || l.UnsentBytes > unsentBytesMax):
		return fmt.Errorf("limits.unsentBytes: %d: must be from %d to %d, or 0 for the default of 256 KiB",
			l.UnsentBytes, unsentBytesMin, unsentBytesMax)
	}
	return nil
}

func (t Topics) validate() error {
	switch {
	case t.Partitions < 1 || t.Partitions > partitionsMax:
		return fmt.Errorf("topics.partitions: %d: must be from 1 to %d", t.Partitions, partitionsMax)
	case t.ReplicationFactor < 0 || t.ReplicationFactor > replicationMax:
		return fmt.Errorf("topics.replicationFactor: %d: must be from 0 (automatic) to %d", t.ReplicationFactor,
			replicationMax)
	case t.OffsetsPartitions < 1 || t.OffsetsPartitions > partitionsMax:
		return fmt.Errorf("topics.offsetsPartitions: %d: must be from 1 to %d", t.OffsetsPartitions, partitionsMax)
	}
	return nil
}

func (t CoreTLS) validate() error {
	if err := t.Kafka.validate("tls.kafka"); err != nil {
		return err
	}
	if err := t.Node.validate("tls.node"); err != nil {
		return err
	}
	if t.Node.Cert != "" && t.Node.CA == "" {
		return errors.New("tls.node.ca: must be set, because nodes authenticate each other")
	}
	if t.NodeOptional && t.Node.Cert == "" {
		return errors.New("tls.nodeOptional: needs tls.node")
	}
	return nil
}

// validateHTTP checks the certificate of the port http, whose clients' certificates name users by the rules of the first listener.
func (c *Core) validateHTTP() error {
	for i, name := range c.HTTPHosts {
		if name == "" || strings.ContainsAny(name, conf.NotInHosts+":") {
			return fmt.Errorf("httpHosts[%d]: %q: must be a host name, without a protocol, port or wildcard", i, name)
		}
	}
	if c.HTTP == "" && c.SchemaRegistry.Listen == "" && c.TLS.HTTP.Cert != "" {
		return errors.New("tls.http: TLS is configured, but the HTTP listener is off: set http to a listen address")
	}
	if _, err := principal.Parse(c.Login.PrincipalRules); err != nil && c.Kafka == "" { // else the listener was checked
		return fmt.Errorf("login.principalRules: %w", err)
	}
	return c.TLS.HTTP.validate("tls.http")
}

// Authorities are the files of who signs the certificates of clients and nodes.
func (c *Core) Authorities() (files []string) {
	all := []string{c.TLS.Node.CA, c.TLS.HTTP.CA, c.SchemaRegistry.TLS.CA}
	for _, l := range c.AllListeners() {
		all = append(all, l.TLS.CA)
	}
	for _, file := range all {
		if file != "" && !slices.Contains(files, file) {
			files = append(files, file)
		}
	}
	return files
}

func (c *Core) validateRevocations() error {
	if c.TLS.RevocationList != "" && len(c.Authorities()) == 0 {
		return errors.New("tls.revocationList: requires a listener that verifies client certificates: " +
			"set `ca` in a listener's TLS settings")
	}
	return nil
}

func (c Certificate) validate(field string) error {
	switch {
	case c.Cert == "" && (c.Key != "" || c.CA != ""):
		return fmt.Errorf("%s.cert: must be set when key or ca is set", field)
	case c.Cert != "" && c.Key == "":
		return fmt.Errorf("%s.key: must be set when cert is set", field)
	}
	return nil
}
