// Package deadletter lists and resends the records that the uplink could not deliver. They are in the dead-letter
// topic, or on the gateway if that topic rejected them too. An interrupted resend may produce duplicates.
//
// The topic can also hold the dead letters of connectors. Their records are in the source topic already, so this
// package passes over them; package bridge/connect/replay handles them.
package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/client"
	"sluice/bridge/client/rejection"
	"sluice/bridge/connect/letter"
	"sluice/bridge/fleet"
	"sluice/bridge/groupoffset"
	"sluice/bridge/uplink"
	"sluice/core/leader"
	"sluice/core/payload"
	"sluice/core/record"
	"sluice/core/vfs"
)

const (
	// resentGroup is the consumer group whose offsets record which dead letters were resent.
	resentGroup = "sluice.dead-letter"
	// headerTarget names the notification target that rejected an alert.
	headerTarget = "sluice.target"
	// recordBytesMax is high so that the cluster, not the client, decides what is too large.
	recordBytesMax = 100 << 20
	// deliveryTimeout allows for one record on a slow link.
	deliveryTimeout = 5 * time.Minute
)

// Letter is a dead letter and its partition in the topic, which is -1 for one that is stored on the gateway.
type Letter struct {
	uplink.DeadLetter
	Partition int32
}

// Position returns PARTITION:OFFSET, or gateway:OFFSET.
func (l Letter) Position() string {
	if l.Partition < 0 {
		return fmt.Sprintf("gateway:%d", l.Offset)
	}
	return fmt.Sprintf("%d:%d", l.Partition, l.Offset)
}

// Gateway returns the name of the gateway that wrote the letter, or the empty string if its route omits that header.
func (l Letter) Gateway() string { return l.header(payload.HeaderGateway) }

// Origin returns what wrote the letter: "gateway NAME", "gateway", "alert target NAME" or "unknown".
func (l Letter) Origin() string {
	switch {
	case l.Topic != "":
		return strings.TrimSpace("gateway " + l.Gateway())
	case l.header(headerTarget) != "":
		return "alert target " + l.header(headerTarget)
	}
	return "unknown"
}

func (l Letter) header(key string) string {
	for _, h := range l.Headers {
		if h.Key == key {
			return string(h.Value)
		}
	}
	return ""
}

// Queue gives access to a gateway's dead letters.
type Queue struct {
	dir      string
	topic    string
	reserved []string // topics that accept no readings
	id       [16]byte // of the topic
	client   *kgo.Client
	session  *fleet.Session

	rejections   rejection.Watcher
	ofConnectors int
}

// OfConnectors returns the number of records from connectors that Each has passed over.
func (q *Queue) OfConnectors() int { return q.ofConnectors }

// Options locate a gateway's dead letters.
type Options struct {
	Dir        string   // the uplink's directory
	Topic      string   // "" for uplink.DefaultDeadLetter
	Reserved   []string // the gateway's internal topics, to which nothing is resent
	Brokers    []string // none for a gateway without a cluster
	Connection []kgo.Opt
}

// Open returns a queue, which the caller must close. It opens no connection yet.
func Open(o Options) (q *Queue, err error) {
	q = &Queue{dir: o.Dir, topic: cmp.Or(o.Topic, uplink.DefaultDeadLetter), reserved: o.Reserved}
	if len(o.Brokers) == 0 {
		return q, nil
	}
	connection, err := q.watched(o.Connection)
	if err != nil {
		return nil, err
	}
	q.client, err = client.New(o.Brokers, "sluice-dead-letters", connection,
		kgo.DisableClientMetrics(), kgo.ProducerLinger(0),
		kgo.ProducerBatchMaxBytes(recordBytesMax), kgo.BrokerMaxWriteBytes(2*recordBytesMax), groupoffset.ClientOption())
	if err != nil {
		return nil, err
	}
	q.session = fleet.NewSession(q.client)
	return q, nil
}

// watched returns the connection options with a dialer that passes the responses to q.rejections.
func (q *Queue) watched(connection []kgo.Opt) ([]kgo.Opt, error) {
	unused, err := kgo.NewClient(connection...) // only a client can read options
	if err != nil {
		return nil, fmt.Errorf("create Kafka client: %w", err)
	}
	defer unused.Close()
	dial := unused.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error))
	return append(slices.Clone(connection), kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return q.rejections.Watch(conn), nil
	})), nil
}

// Close closes the connections.
func (q *Queue) Close() {
	if q.client != nil {
		q.client.Close()
	}
}

// Each calls fn for every dead letter that was not resent, starting with those on the gateway. It omits those of
// connectors.
func (q *Queue) Each(ctx context.Context, fn func(Letter) error) error {
	if err := uplink.Kept(vfs.OS, q.dir, func(d uplink.DeadLetter) error { return fn(Letter{d, -1}) }); err != nil ||
		q.client == nil {
		return err
	}
	t, err := q.find(ctx)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil // nothing was rejected yet
	}
	if err != nil {
		return fmt.Errorf("find topic %s: %w", q.topic, err)
	}
	q.id = t.ID
	from, err := q.committed(ctx, len(t.Leaders))
	if err != nil {
		return err
	}
	var failed error
	_, err = q.session.Read(ctx, t, from, func(e fleet.Entry) {
		if len(e.Headers) > 0 && e.Headers[0].Key == letter.HeaderConnector {
			q.ofConnectors++
		} else if failed == nil {
			r := record.Record{Value: e.Value, Headers: e.Headers}
			if e.Key != "" {
				r.Key = []byte(e.Key)
			}
			failed = fn(Letter{uplink.ParseDeadLetter(e.Offset, e.Time.UnixMilli(), r), e.Partition})
		}
	})
	return errors.Join(failed, err)
}

// find returns the dead-letter topic once all its partitions have a leader.
func (q *Queue) find(ctx context.Context) (t fleet.Topic, err error) {
	err = leader.Retry(ctx, func() error {
		q.session = fleet.NewSession(q.client) // drop the cached leaders
		found, missing, err := q.session.Topics(ctx, q.topic)
		if err = errors.Join(err, missing[q.topic]); err != nil {
			return err
		}
		t = found[q.topic]
		_, err = q.session.Ends(ctx, t)
		return err
	})
	return t, err
}

// ForInternalTopic reports whether a letter is addressed to an internal or system topic, so that it cannot be resent.
func (q *Queue) ForInternalTopic(d Letter) bool { return uplink.CheckTopic(d.Topic, q.reserved) != nil }

// Resend sends one letter to its topic, with the current time if now is set. If the topic rejects it again, cause is
// the reason and it remains a dead letter.
func (q *Queue) Resend(ctx context.Context, d Letter, now bool) (cause, err error) {
	if q.client == nil {
		return nil, errors.New("uplink.core is empty: there is no cluster to resend the dead letters to")
	}
	if cause := uplink.CheckTopic(d.Topic, q.reserved); cause != nil {
		return cause, q.Skip(ctx, d)
	}
	r := d.record()
	if now {
		r.Timestamp = time.Now()
	}
	cause = q.produce(ctx, r)
	var response *kerr.Error
	switch {
	case cause == nil && d.Partition >= 0:
		return nil, q.commit(ctx, d)
	case cause == nil:
		return nil, uplink.KeptDone(vfs.OS, q.dir, d.Offset)
	case !errors.As(cause, &response) || response.Retriable:
		return nil, fmt.Errorf("send %s to %s: %w", d.Position(), d.Topic, cause)
	}
	d.Reason = response.Message
	if last, ok := q.rejections.Last(r.Partition); ok && errors.Is(cause, last.Code) && last.Message != "" {
		d.Reason += ": " + last.Message
		cause = &kerr.Error{Message: response.Message, Code: response.Code, Description: last.Message}
	}
	return cause, q.Skip(ctx, d)
}

// produce has its own deadline, because kgo.RecordDeliveryTimeout counts from the record's timestamp.
func (q *Queue) produce(ctx context.Context, r *kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	return leader.ProduceSync(ctx, q.client, r).FirstErr()
}

// record returns the original record.
func (l Letter) record() *kgo.Record {
	r := &kgo.Record{Topic: l.Topic, Key: l.Key, Value: l.Value, Timestamp: time.UnixMilli(l.TimeMs)}
	for _, h := range l.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return r
}

// Skip keeps a letter. One in the topic is appended to it again, so that the group's offset can pass it.
func (q *Queue) Skip(ctx context.Context, d Letter) error {
	if d.Partition < 0 {
		return nil
	}
	r := d.record()
	r.Topic, r.Timestamp, r.Headers = q.topic, time.Now(),
		append(r.Headers, uplink.DeadLetterHeaders(d.Topic, d.Reason, d.TimeMs)...)
	if err := q.produce(ctx, r); err != nil {
		return fmt.Errorf("requeue %s: %w", d.Position(), err)
	}
	return q.commit(ctx, d)
}

// committed returns the offsets up to which the topic's letters were resent.
func (q *Queue) committed(ctx context.Context, partitions int) ([]int64, error) {
	from := make([]int64, partitions)
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group = resentGroup
	t := kmsg.NewOffsetFetchRequestTopic()
	t.Topic = q.topic
	for i := range from {
		t.Partitions = append(t.Partitions, int32(i))
	}
	req.Topics = append(req.Topics, t)
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = resentGroup
	gt := kmsg.NewOffsetFetchRequestGroupTopic()
	gt.Topic, gt.TopicID, gt.Partitions = q.topic, q.id, t.Partitions
	g.Topics = append(g.Topics, gt)
	req.Groups = append(req.Groups, g)
	resp, err := req.RequestWith(ctx, q.client)
	if err != nil {
		return nil, fmt.Errorf("read the offsets of the dead-letter group: %w", err)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			from[p.Partition] = max(0, p.Offset)
		}
	}
	for _, g := range resp.Groups {
		if err := kerr.ErrorForCode(g.ErrorCode); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return nil, fmt.Errorf("read the offsets of the dead-letter group: %w", err)
		}
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				from[p.Partition] = max(0, p.Offset)
			}
		}
	}
	return from, nil
}

// commit records that a letter was resent.
func (q *Queue) commit(ctx context.Context, d Letter) error {
	return groupoffset.Commit(ctx, q.client, resentGroup, q.topic, d.Partition, d.Offset+1)
}
