package broker

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/acl"
	"sluice/core/audit"
	"sluice/core/auth"
	"sluice/core/authorizer"
	"sluice/core/kafka"
	"sluice/core/meta"
	"sluice/core/peer"
	"sluice/core/record"
)

// AuditOptions say where the audit log goes.
type AuditOptions struct {
	File io.Writer // gets JSON lines; nil: the node's log gets them
	// Topic also keeps the log in sluice.audit, from the time on when the cluster has users or rights.
	Topic bool
}

const (
	// usageSampled is how often a connection's reads and writes are looked at for the log.
	usageSampled = time.Minute
	// auditRetention is how long sluice.audit keeps a line, unless somebody sets the topic's retention.ms.
	auditRetention = 90 * 24 * time.Hour
	// auditBatchBytes is what one batch of it holds.
	auditBatchBytes = 512 << 10
)

func init() {
	registerPart("audit", func(b *Broker) (part, error) {
		o := audit.Options{Node: int32(b.self()), File: b.opts.Audit.File, Logger: b.log.With("component", "audit"), Wanted: b.keepsAudit}
		if b.opts.Audit.Topic {
			o.Keep = b.keepAudit
		}
		peer.Handle(b.ctl.Requests(), "audit", func(_ context.Context, _ meta.NodeID, q *[]byte) (struct{}, error) {
			return struct{}{}, b.appendAudit(*q)
		})
		return audit.New(o), nil
	})
}

// usageKey is the key of a connection's value that holds when its requests of an API were looked at last: an *atomic.Int64.
type usageKey struct{ api int16 }

// looksAtUsage tells whether the log wants to know what a request reads or writes. These are many, so each connection's are looked at once in a while.
func (b *Broker) looksAtUsage(r *kafka.Request) bool {
	switch r.Body.(type) {
	case *kmsg.ProduceRequest, *kmsg.FetchRequest:
	default:
		return false
	}
	key, now := usageKey{r.Key}, time.Now().UnixNano()
	last, _ := r.Conn.Value(key).(*atomic.Int64)
	if last == nil {
		last = new(atomic.Int64)
		r.Conn.SetValue(key, last)
	}
	if now-last.Load() < int64(usageSampled) {
		return false
	}
	last.Store(now)
	return b.hasIdentities()
}

// RecordDenial puts into the audit log that somebody was refused before any request.
func (b *Broker) RecordDenial(e audit.Event) { b.parts["audit"].(*audit.Log).Record(e, audit.Denial) }

// RecordChange puts a change into the audit log that was not a Kafka request.
func (b *Broker) RecordChange(e audit.Event) { b.parts["audit"].(*audit.Log).Record(e, audit.Change) }

// recordChange tells what a request has changed, where the log has only the cluster as its resource.
func (b *Broker) recordChange(r *kafka.Request, kind kmsg.ACLResourceType, name, detail string) {
	b.parts["audit"].(*audit.Log).Record(audit.Event{
		Principal: r.Principal, Host: r.Conn.Host(), Client: r.ClientID, Action: kmsg.NameForKey(r.Key), Operation: toAlter.String(),
		Kind: kind.String(), Name: name, Allowed: true, Detail: detail,
	}, audit.Change)
}

// recordRights tells which ACLs a request has created or deleted.
func (b *Broker) recordRights(r *kafka.Request, change *meta.AlterRights) {
	for _, right := range slices.Concat(change.Add, change.Remove) {
		name := right.Name
		if right.PatternType == int8(kmsg.ACLResourcePatternTypePrefixed) {
			name += "*"
		}
		b.recordChange(r, kmsg.ACLResourceType(right.ResourceType), name,
			fmt.Sprintf("%s %s %s from %s", kmsg.ACLPermissionType(right.Permission), right.Principal, kmsg.ACLOperation(right.Operation), right.Host))
	}
}

// recordUsers tells whose passwords a request has set or deleted.
func (b *Broker) recordUsers(r *kafka.Request, change *userChange) {
	for _, d := range change.Delete {
		if change.refused[d.User] == nil {
			b.recordChange(r, kmsg.ACLResourceTypeUser, d.User, mechanismName(d.Mechanism)+" password deleted")
		}
	}
	for _, c := range change.Put {
		if change.refused[c.User] == nil && c.User != "" { // the login secret has no user
			b.recordChange(r, kmsg.ACLResourceTypeUser, c.User, mechanismName(c.Mechanism)+" password set")
		}
	}
}

func mechanismName(mechanism int8) string {
	if mechanism == meta.ScramSHA512 {
		return auth.ScramSHA512
	}
	return auth.ScramSHA256
}

// recordToken tells of a delegation token that was created, renewed or deleted.
func (b *Broker) recordToken(r *kafka.Request, t *meta.Token, done string) {
	b.recordChange(r, kmsg.ACLResourceTypeDelegationToken, t.ID, fmt.Sprintf("%s, acts for %s", done, t.Owner))
}

// untilText says how long something holds that ends at ms since 1970.
func untilText(ms int64) string { return "until " + time.UnixMilli(ms).UTC().Format(time.RFC3339) }

func (b *Broker) record(a acl.Access, client, action string, allowed bool) {
	class := audit.Usage
	switch {
	case !allowed:
		class = audit.Denial
	case authorizer.IsChange(a.Operation):
		class = audit.Change
	}
	b.parts["audit"].(*audit.Log).Record(audit.Event{
		Principal: a.Principal, Host: a.Host, Client: client, Action: action, Operation: a.Operation.String(), Kind: a.Kind.String(), Name: a.Name, Allowed: allowed,
	}, class)
}

// keepsAudit tells whether sluice.audit gets what happens now. Once it is there it gets everything, also who deletes the last ACL.
func (b *Broker) keepsAudit() bool {
	return b.ctl.Image().Topic(meta.AuditTopic) != nil || b.hasIdentities()
}

// keepAudit stores lines in sluice.audit, which has one partition so that they keep their order. Lines whose outcome is not known come again: the topic may have one
// twice.
func (b *Broker) keepAudit(ctx context.Context, lines [][]byte) (kept int, err error) {
	shard, err := b.auditShard(ctx)
	if err != nil {
		return 0, err
	}
	leader, _, ok := b.ctl.LeaderOf(shard)
	if !ok {
		return 0, peer.ErrNotLeader
	}
	for kept < len(lines) {
		batch, n := auditBatch(lines[kept:], b.opts.Now().UnixMilli(), strconv.Itoa(int(b.self())))
		if leader == b.self() {
			err = b.appendAudit(batch)
		} else {
			err = b.ctl.Peers().Call(ctx, leader, "audit", []byte(batch), nil)
		}
		if err != nil {
			return kept, fmt.Errorf("write to %s: %w", meta.AuditTopic, err)
		}
		kept += n
	}
	return kept, nil
}

// auditBatch makes a batch of as many of the lines as fit.
func auditBatch(lines [][]byte, now int64, node string) (batch record.Batch, n int) {
	builder := record.NewBuilder(record.BuilderOptions{})
	for n < len(lines) && (n == 0 || builder.Bytes()+len(lines[n]) < auditBatchBytes) {
		builder.Add(now, []byte(node), lines[n], nil)
		n++
	}
	return builder.Build(nil), n
}

// auditShard returns where sluice.audit is, and creates it on its first use.
func (b *Broker) auditShard(ctx context.Context) (meta.ShardID, error) {
	if t := b.ctl.Image().Topic(meta.AuditTopic); t != nil {
		return t.Partitions[0].Shard, nil
	}
	err := b.makeOwnTopic(ctx, meta.NewTopic{
		Name: meta.AuditTopic, Partitions: 1, ReplicationFactor: -1,
		Configs: map[string]string{"cleanup.policy": "delete", "retention.ms": strconv.FormatInt(auditRetention.Milliseconds(), 10)},
	})
	if err != nil {
		return 0, err
	}
	t := b.ctl.Image().Topic(meta.AuditTopic)
	if t == nil {
		return 0, fmt.Errorf("create %s: %w", meta.AuditTopic, peer.ErrNotLeader) // this node hears of it soon
	}
	return t.Partitions[0].Shard, nil
}

// appendAudit writes a batch of any node when this one leads the topic.
func (b *Broker) appendAudit(batch []byte) error {
	t := b.ctl.Image().Topic(meta.AuditTopic)
	if t == nil {
		return peer.ErrNotLeader
	}
	part, group, ok := b.ctl.Local(t.ID, 0)
	if !ok {
		return peer.ErrNotLeader
	}
	term, ok := group.Serving()
	if !ok {
		return peer.ErrNotLeader
	}
	return (&internalLog{b: b, part: part, raft: group, term: term}).Append(batch)
}
