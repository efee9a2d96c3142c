package kafka

import (
	"encoding/binary"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// tierBytesTag is a Sluice extension to the response of ListOffsets for the earliest local offset. A tiered partition
// has it, with two big-endian int64: the size of the leader's local log, and that of the segments in the store.
const tierBytesTag = 10_004

// SetTierBytes stores the sizes of a partition's tiers in its tagged fields.
func SetTierBytes(tags *kmsg.Tags, local, remote int64) {
	value := binary.BigEndian.AppendUint64(nil, uint64(local))
	tags.Set(tierBytesTag, binary.BigEndian.AppendUint64(value, uint64(remote)))
}

// TierBytes returns the sizes in the tagged fields of a partition, or false if it has none.
func TierBytes(tags *kmsg.Tags) (local, remote int64, ok bool) {
	tags.Each(func(key uint32, value []byte) {
		if key == tierBytesTag && len(value) >= 16 {
			local, remote, ok = int64(binary.BigEndian.Uint64(value)), int64(binary.BigEndian.Uint64(value[8:])), true
		}
	})
	return local, remote, ok
}

// tierGapsTag accompanies tierBytesTag if an operator has acknowledged that records are lost. Its value is a JSON list
// of their offset ranges [start, end), in order. bridge/backup skips them.
const tierGapsTag = 10_005

// SetTierGaps stores the acknowledged gaps of a partition in its tagged fields.
func SetTierGaps(tags *kmsg.Tags, gaps [][2]int64) {
	if len(gaps) > 0 {
		value, _ := json.Marshal(gaps) // numbers always encode
		tags.Set(tierGapsTag, value)
	}
}
