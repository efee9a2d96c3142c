// Package delivered removes from a restored gateway buffer the records that reached the cluster after the backup was
// made, so that they are not sent twice. It recognises them by content, and reads their topics to do so.
package delivered

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/bridge/fleet"
	"sluice/bridge/uplink"
	"sluice/core/commitlog"
	"sluice/core/leader"
	"sluice/core/record"
	"sluice/core/vfs"
)

// ErrQuery is returned when the cluster cannot be read.
var ErrQuery = errors.New("cannot check whether the cluster already has the records in the backup")

// Result counts the records that were unsent at the time of the backup.
type Result struct {
	Unsent    int // still to be sent
	Delivered int // found in the cluster and removed
}

// fingerprint identifies a record, in the buffer and in the cluster.
type fingerprint [sha256.Size]byte

// headerArrival is in every record whose route does not omit the standard headers.
const headerArrival = "gateway.time"

// fingerprintOf hashes the topic, key, value and headers. It includes the timestamp only if there is no arrival header,
// because a topic may overwrite timestamps.
func fingerprintOf(topic string, timestampMs int64, key, value []byte, headers []record.Header) fingerprint {
	h := sha256.New()
	var scratch []byte
	field := func(b []byte) {
		scratch = binary.AppendUvarint(scratch[:0], uint64(len(b)))
		h.Write(scratch)
		h.Write(b)
	}
	field([]byte(topic))
	field(key)
	field(value)
	for _, header := range headers {
		field([]byte(header.Key))
		field(header.Value)
	}
	if !slices.ContainsFunc(headers, func(h record.Header) bool { return h.Key == headerArrival }) {
		h.Write(binary.AppendVarint(scratch[:0], timestampMs))
	}
	return fingerprint(h.Sum(nil))
}

// unsent holds the buffered records that the backup's uplink journals do not cover. The old gateway may have sent them
// after the backup.
type unsent struct {
	offsets map[fingerprint][]int64
	since   map[string]int64 // earliest timestamp by topic
	n       int
}

// Remove deletes the delivered records from the buffer of the data directory dir. It leaves records that were in flight
// during the backup, which the uplink resolves itself.
func Remove(ctx context.Context, fsys vfs.FS, dir string, segmentBytes int64, client *kgo.Client) (out Result,
	err error) {
	from, inFlight, err := uplink.Planned(fsys, filepath.Join(dir, "uplink"))
	if err != nil {
		return out, err
	}
	// the backup of an empty buffer has no such directory
	if err := fsys.MkdirAll(filepath.Join(dir, "buffer")); err != nil {
		return out, err
	}
	log, err := commitlog.Open(fsys, filepath.Join(dir, "buffer"), commitlog.Config{SegmentBytes: segmentBytes})
	if err != nil {
		return out, fmt.Errorf("open the gateway's restored disk buffer: %w", err)
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	if err := log.Roll(); err != nil { // only closed segments can be rewritten
		return out, err
	}
	u, err := findUnsent(fsys, log, filepath.Join(dir, "buffer"), from, inFlight)
	if err != nil || u.n == 0 {
		return out, err
	}
	found, err := u.findInCluster(ctx, client)
	if err != nil {
		return out, fmt.Errorf("%w: %w", ErrQuery, err)
	}
	return Result{Unsent: u.n - len(found), Delivered: len(found)}, removeOffsets(log, found)
}

func findUnsent(fsys vfs.FS, log *commitlog.Log, dir string, from int64, inFlight []uplink.Range) (*unsent, error) {
	u := &unsent{offsets: map[fingerprint][]int64{}, since: map[string]int64{}}
	for _, s := range log.Segments() {
		if s.Next <= from || s.Bytes == 0 {
			continue
		}
		for at, err := range commitlog.Batches(fsys, filepath.Join(dir, fmt.Sprintf("%020d.log", s.Base))) {
			if err == nil {
				err = at.Err
			}
			if err == nil {
				err = at.Batch.Each(func(r record.Record) error {
					offset := at.Batch.BaseOffset() + int64(r.OffsetDelta)
					if offset >= from && !slices.ContainsFunc(inFlight,
						func(o uplink.Range) bool { return offset >= o.From && offset < o.To }) {
						u.add(offset, at.Batch.Timestamp(r), r)
					}
					return nil
				})
			}
			if err != nil {
				return nil, fmt.Errorf("read the gateway's restored disk buffer: %w", err)
			}
		}
	}
	return u, nil
}

// add records a buffered record that is addressed to the cluster.
func (u *unsent) add(offset, timestampMs int64, r record.Record) {
	if len(r.Headers) == 0 || r.Headers[0].Key != uplink.HeaderTo {
		return
	}
	topic, headers := string(r.Headers[0].Value), r.Headers[1:]
	if len(headers) > 0 && headers[0].Key == uplink.HeaderLane {
		headers = headers[1:]
	}
	f := fingerprintOf(topic, timestampMs, r.Key, r.Value, headers)
	u.offsets[f] = append(u.offsets[f], offset)
	u.n++
	if since, ok := u.since[topic]; !ok || timestampMs < since {
		u.since[topic] = timestampMs
	}
}

// findInCluster reads each topic from the time of its first unsent record, and returns the buffer offsets of matches.
func (u *unsent) findInCluster(ctx context.Context, client *kgo.Client) (map[int64]bool, error) {
	admin, found := kadm.NewClient(client), map[int64]bool{}
	for name, since := range u.since {
		var topic fleet.Topic
		session := fleet.NewSession(client)
		err := leader.Retry(ctx, func() error {
			all, missing, err := session.Topics(ctx, name)
			topic = all[name]
			return errors.Join(err, missing[name])
		})
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			continue // nothing was delivered to it
		}
		if err != nil {
			return nil, err
		}
		from := make([]int64, len(topic.Leaders))
		if since > 0 {
			starts, err := admin.ListOffsetsAfterMilli(ctx, since, name)
			if err == nil {
				err = starts.Error()
			}
			if err != nil {
				return nil, err
			}
			for i := range from {
				o, _ := starts.Lookup(name, int32(i))
				from[i] = max(o.Offset, 0)
			}
		}
		if _, err := session.Read(ctx, topic, from, func(e fleet.Entry) { u.match(name, e, found) }); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// match finds the buffered record that equals e. Among identical records it matches the oldest first.
func (u *unsent) match(topic string, e fleet.Entry, found map[int64]bool) {
	f := fingerprintOf(topic, e.Time.UnixMilli(), []byte(e.Key), e.Value, e.Headers)
	if list := u.offsets[f]; len(list) > 0 {
		found[list[0]] = true
		u.offsets[f] = list[1:]
	}
}

// removeOffsets deletes records from a log, and preserves the offsets of the others.
func removeOffsets(log *commitlog.Log, offsets map[int64]bool) error {
	if len(offsets) == 0 {
		return nil
	}
	first, last := int64(math.MaxInt64), int64(0)
	for offset := range offsets {
		first, last = min(first, offset), max(last, offset)
	}
	for _, s := range log.Segments() {
		if s.Next <= first || s.Base > last || s.Bytes == 0 {
			continue
		}
		thinned, err := log.Thin(s.Base, func(offset, _ int64, _ record.Record) bool { return !offsets[offset] })
		if err == nil {
			err = thinned.Commit()
		}
		if err != nil {
			return fmt.Errorf("remove delivered records: %w", err)
		}
	}
	return nil
}
