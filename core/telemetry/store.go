package telemetry

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"sluice/core/record"
)

const (
	// MessageBytesMax is the largest message as it was sent: Kafka's telemetry.max.bytes.
	MessageBytesMax = 1 << 20
	// decompressedBytesMax is the largest one as it is read. Metrics are names that repeat, and shrink to a tenth.
	decompressedBytesMax = 8 << 20
	// clientsMax is how many clients a node keeps the metrics of. Further ones are told to come back later.
	// Limit: Clients whose pushed metrics a node keeps.
	clientsMax = 5000
	// seriesMax bounds the metrics of all clients: each is a line of /metrics. What is more is dropped, and counted.
	seriesMax = 50_000
	// seriesBytesMax bounds the name and labels of a metric; a longer one is dropped.
	seriesBytesMax = 1 << 10
	// keptIntervals is after how many intervals without news the metrics of a client are forgotten.
	keptIntervals = 3
	// namePrefix begins the names of all metrics of clients, so that no client can write one of the node's.
	namePrefix = "kafka_client_"
)

// ErrTooLarge is returned when a message has more than MessageBytesMax bytes, or when a client has far too many metrics.
var ErrTooLarge = errors.New("client metrics payload is too large")

// ErrTooSoon is returned when a client sends metrics before its interval is over, or when there is no room for another client.
var ErrTooSoon = errors.New("client metrics are throttled")

// Store has the last metrics of the clients that send some to this node.
type Store struct {
	reading sync.Mutex // one message is read at a time, as it takes many times its size
	mu      struct {
		sync.Mutex
		clients map[[16]byte]*client
		series  int
		pushes  int
		dropped int
	}
}

type client struct {
	pushed time.Time // when its last message came
	until  time.Time // when it is forgotten
	series map[string]float64
}

// NewStore returns a store without clients.
func NewStore() *Store {
	s := &Store{}
	s.mu.clients = make(map[[16]byte]*client)
	return s
}

// Message is what a client sends.
type Message struct {
	Codec   record.Codec
	Metrics []byte // compressed
	Last    bool   // the client ends
}

// Push takes a message of a client. The last one may come at any time. Errors wrap ErrTooLarge, ErrTooSoon, ErrMalformed or record.ErrInvalid.
func (s *Store) Push(now time.Time, c Client, sub Subscription, m Message) error {
	if len(m.Metrics) > MessageBytesMax {
		return ErrTooLarge
	}
	s.reading.Lock()
	defer s.reading.Unlock()
	message, err := record.Decompress(m.Codec, m.Metrics, decompressedBytesMax)
	if err != nil {
		return err
	}
	points, err := Decode(message)
	if err != nil {
		return err
	}
	return s.put(now, c, sub, points, m.Last)
}

func (s *Store) put(now time.Time, c Client, sub Subscription, points []Point, last bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	known := s.mu.clients[c.Instance]
	if known == nil {
		if s.forgetLocked(now); len(s.mu.clients) >= clientsMax {
			return fmt.Errorf("%w: this node accepts metrics from at most %d clients", ErrTooSoon, clientsMax)
		}
		known = &client{series: make(map[string]float64)}
	}
	if !last && now.Sub(known.pushed) < sub.Interval/2 { // clients begin at a random moment of the interval
		return fmt.Errorf("%w: the client pushed metrics too soon; the push interval is %v", ErrTooSoon, sub.Interval)
	}
	s.mu.clients[c.Instance] = known
	s.mu.pushes++
	known.pushed, known.until = now, now.Add(keptIntervals*sub.Interval)
	s.replaceLocked(known, c, sub, points)
	return nil
}

// replaceLocked puts a client's new metrics in the place of the old ones.
func (s *Store) replaceLocked(known *client, c Client, sub Subscription, points []Point) {
	before := known.series
	s.mu.series -= len(before)
	known.series = make(map[string]float64, len(points))
	for _, p := range points {
		if !sub.wants(p.Metric) {
			continue
		}
		name := seriesOf(c, p)
		if _, twice := known.series[name]; len(name) > seriesBytesMax || !twice && s.mu.series+len(known.series) >= seriesMax {
			s.mu.dropped++
			continue
		}
		if p.Delta {
			p.Value += before[name]
		}
		known.series[name] = p.Value
	}
	s.mu.series += len(known.series)
}

func (s *Store) forgetLocked(now time.Time) {
	for id, c := range s.mu.clients {
		if now.After(c.until) {
			s.mu.series -= len(c.series)
			delete(s.mu.clients, id)
		}
	}
}

// seriesOf is the name and the labels of a metric in Prometheus' form. A client cannot say that it is another one.
func seriesOf(c Client, p Point) string {
	labels := make(map[string]string, len(p.Labels)+2)
	for name, value := range p.Labels {
		labels[identifier(name)] = value
	}
	labels["client_id"], labels["client_instance_id"] = c.Attributes["client_id"], InstanceText(c.Instance)
	var text strings.Builder
	text.WriteString(namePrefix + identifier(strings.TrimPrefix(p.Metric, "org.apache.kafka.")))
	before := "{"
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		fmt.Fprintf(&text, `%s%s="%s"`, before, name, escapes.Replace(strings.ToValidUTF8(labels[name], "\uFFFD")))
		before = ","
	}
	text.WriteString("}")
	return text.String()
}

// InstanceText writes the id of a client's instance as Kafka's clients do.
func InstanceText(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

var escapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// identifier makes a name of letters, digits and underscores.
func identifier(name string) string {
	name = strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, name)
	if name == "" || name[0] >= '0' && name[0] <= '9' {
		return "_" + name
	}
	return name
}

// Write writes the metrics of all clients, and those of the store itself.
func (s *Store) Write(w io.Writer, now time.Time) {
	s.mu.Lock()
	s.forgetLocked(now)
	series := make(map[string]float64, s.mu.series)
	for _, c := range s.mu.clients {
		maps.Copy(series, c.series)
	}
	clients, pushes, dropped := len(s.mu.clients), s.mu.pushes, s.mu.dropped
	s.mu.Unlock()
	fmt.Fprintf(w, "sluice_telemetry_clients %d\nsluice_telemetry_messages_total %d\nsluice_telemetry_dropped_series_total %d\n", clients, pushes, dropped)
	for _, name := range slices.Sorted(maps.Keys(series)) {
		fmt.Fprintf(w, "%s %s\n", name, strconv.FormatFloat(series[name], 'g', -1, 64))
	}
}
