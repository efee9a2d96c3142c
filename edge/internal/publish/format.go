package publish

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/mochi-mqtt/server/v2/packets"

	"sluice/core/commitlog"
	"sluice/core/payload"
	"sluice/core/record"
	"sluice/edge/ingest"
	"sluice/edge/internal/mqttclient"
)

// readBytes is how much of a log is in memory at a time, unless one batch is larger.
const readBytes = 256 << 10

// Append implements ingest.Outbox. A message that this gateway has published before is not published again, and none
// returns to the topic and the broker that it came from.
func (p *Publisher) Append(dst []byte, to *ingest.Publish, topic string, in *ingest.Input) []byte {
	if bytes.Contains(in.Properties, p.mark) || topic == in.Topic && p.isEcho(to.Target, in) {
		return dst
	}
	properties := append(bytes.Clone(in.Properties), p.mark...)
	contentType := func(text string) []byte { return mqttclient.AppendText([]byte{packets.PropContentType}, text) }
	if t := in.ContentType; t != "" && len(t) <= payload.LabelBytesMax && !bytes.Contains(properties, contentType(t)) {
		properties = append(properties, contentType(replaceInvalid(t, ""))...)
	}
	head := []byte{0}
	if *cmp.Or(to.Retain, new(in.Retain || in.RetainedAtSource)) {
		head[0] = flagRetain
	}
	head = appendField(appendField(head, []byte(replaceInvalid(topic, "+#"))), properties)
	dst = binary.AppendUvarint(appendField(dst, []byte(to.Target)), uint64(len(head)+len(in.Payload)))
	return append(append(dst, head...), in.Payload...)
}

// isEcho reports whether a message came from a target's broker, and counts it.
func (p *Publisher) isEcho(name string, in *ingest.Input) bool {
	i := slices.IndexFunc(p.targets, func(t *target) bool { return t.config.Name == name })
	if in.Reply == nil || i < 0 {
		return false
	}
	t, address := p.targets[i], p.o.Endpoint(in.Client)
	t.mu.Lock()
	defer t.mu.Unlock()
	if !slices.Contains(t.sources, in.Client) && (address == "" || address != t.address) {
		return false
	}
	t.echoes++
	return true
}

// replaceInvalid replaces the characters for which a broker may close the connection (MQTT 5, section 1.5.4).
func replaceInvalid(text, more string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || r >= 0xFDD0 && r <= 0xFDEF || r&0xFFFE == 0xFFFE || strings.ContainsRune(more, r) {
			return '_'
		}
		return r
	}, text)
}

const flagRetain = 1

func appendField(dst, field []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(field))), field...)
}

// cutPair returns the first two fields.
func cutPair(data []byte) (first, second, rest []byte, ok bool) {
	var fields [2][]byte
	for i := range fields {
		size, n := binary.Uvarint(data)
		if n <= 0 || size > uint64(len(data)-n) {
			return nil, nil, nil, false
		}
		fields[i], data = data[n:n+int(size)], data[n+int(size):]
	}
	return fields[0], fields[1], data, true
}

func decodeMessage(data []byte) (m mqttclient.Message, err error) {
	topic, properties, rest, ok := cutPair(data[min(1, len(data)):])
	switch {
	case !ok:
		return m, errors.New("the queued message is truncated")
	case len(topic) == 0 || len(topic) > 0xFFFF:
		return m, fmt.Errorf("the topic has %d bytes, but must have 1 to 65535: check the route's publish topic",
			len(topic))
	}
	return mqttclient.Message{
		Topic: string(topic), Properties: properties, Payload: rest, Retain: data[0]&flagRetain != 0,
	}, nil
}

// read passes some records of [from, to) to visit, which may keep them, and returns where to continue.
func read(log *commitlog.Log, from, to int64, visit func(offset int64, r record.Record)) (next int64, err error) {
	chunk, err := log.Read(from, readBytes, log.End()) // whole batches
	if chunk == nil {
		return to, err
	}
	defer chunk.Release()
	data, err := chunk.Bytes()
	next = chunk.Next()
	for left := readBytes; err == nil && len(data) > 0; {
		var batch record.Batch
		if batch, data, err = record.Next(data); err != nil {
			break
		}
		if left <= 0 {
			next = batch.BaseOffset()
			break
		}
		if batch, err = batch.Unpacked(); err != nil {
			break
		}
		left -= len(batch)
		err = batch.Each(func(r record.Record) error {
			if offset := batch.BaseOffset() + int64(r.OffsetDelta); offset >= from && offset < to {
				visit(offset, r)
			}
			return nil
		})
	}
	return min(next, to), err
}
