package watch

import (
	"bytes"
	"encoding/binary"
	"iter"
	"maps"
	"math"
	"time"

	"sluice/bridge/internal/packed"
)

// origins has for each record key where its last record came from, in about 35 bytes.
type origins struct {
	// A key is its levels before the last as a phrase, and then the last level. A value is the number of the sender,
	// when the key was heard in seconds, and the names.
	table                   packed.Table
	levels, sources, titles packed.Dictionary
	senders                 map[uint32]*sender
	lastSender              uint32
	started                 time.Time // the seconds count from it, so that they follow the monotonic clock
	scratch                 []byte
}

// heardBytes is the part of a value that changes with each record.
const heardBytes = 8

// origin names the device of a key.
type origin struct {
	topic, zone, device string
	name                string // the device's display name
}

func (k *origins) newSender(g *gateway) *sender {
	k.lastSender++
	k.senders[k.lastSender] = &sender{number: k.lastSender, gateway: g}
	return k.senders[k.lastSender]
}

func (k *origins) encode(key []byte) (encoded, lastLevel []byte) {
	n := bytes.LastIndexByte(key, '/') + 1
	k.scratch = append(k.levels.Append(k.scratch[:0], key[:n]), key[n:]...)
	return k.scratch, key[n:]
}

// find returns the slot and the sender of a key, or nil.
func (k *origins) find(key []byte) (packed.Slot, *sender) {
	encoded, _ := k.encode(key)
	slot, found := k.table.Find(encoded)
	if !found {
		return 0, nil
	}
	s, _ := k.last(slot)
	return slot, s
}

func (k *origins) senderOf(key string) *sender {
	_, s := k.find([]byte(key))
	return s
}

// add adds a key, for which the caller must call hear.
func (k *origins) add(key []byte, o origin) packed.Slot {
	encoded, lastLevel := k.encode(key)
	slot := k.table.Add(encoded)
	value := k.sources.AppendTexts(make([]byte, heardBytes, 64), string(lastLevel), o.topic, o.zone, o.device)
	k.table.Set(slot, k.titles.AppendTexts(value, string(lastLevel), o.name))
	return slot
}

func (k *origins) hear(slot packed.Slot, s *sender, at time.Time) {
	_, value := k.table.At(slot)
	binary.LittleEndian.PutUint64(value, uint64(s.number)|uint64(max(math.MinInt32, at.Sub(k.started)/time.Second))<<32)
}

func (k *origins) last(slot packed.Slot) (s *sender, heard time.Time) {
	_, value := k.table.At(slot)
	v := binary.LittleEndian.Uint64(value)
	return k.senders[uint32(v)], k.started.Add(time.Duration(int32(v>>32)) * time.Second)
}

// from yields the keys whose sender passes a test.
func (k *origins) from(test func(*sender) bool) iter.Seq2[string, origin] {
	return func(yield func(string, origin) bool) {
		for slot := range k.table.All() {
			if s, _ := k.last(slot); !test(s) {
				continue
			}
			var o origin
			key, value := k.table.At(slot)
			levels, lastLevel := k.levels.Cut(key)
			value = k.sources.CutTexts(value[heardBytes:], string(lastLevel), &o.topic, &o.zone, &o.device)
			if k.titles.CutTexts(value, string(lastLevel), &o.name); !yield(levels+string(lastLevel), o) {
				return
			}
		}
	}
}

// forget removes the keys and the senders that have not been heard for long.
func (k *origins) forget(now time.Time) {
	for slot := range k.table.All() {
		if s, heard := k.last(slot); now.Sub(heard) > forgetAfter || s.isGone(now) {
			s.gateway.keys--
			k.table.Delete(slot)
		}
	}
	maps.DeleteFunc(k.senders, func(_ uint32, s *sender) bool { return s.isGone(now) })
}
