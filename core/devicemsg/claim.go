package devicemsg

import (
	"slices"
	"time"
)

// Record is a record of a command topic.
type Record struct {
	Offset     int64
	Appended   time.Time
	Key, Value []byte
}

// Position is how far a gateway has read its command topic.
type Position struct {
	TopicID string `json:"topic_id,omitempty"`
	Next    int64  `json:"next"`
	// Last and LastMs are the offset and timestamp of the last record that was read. If the topic has another record
	// there, it was restored or truncated. LastMs is 0 if no record was read.
	Last   int64 `json:"last,omitempty"`
	LastMs int64 `json:"last_ms,omitempty"`
	// SeenThroughMs is set after a restore of the topic. Records up to this timestamp were read before it.
	SeenThroughMs int64 `json:"seen_through_ms,omitempty"`
	// ReportedThroughMs is set with it. The restored core has no states of the records after this timestamp.
	ReportedThroughMs int64 `json:"reported_through_ms,omitempty"`
}

// Claim is the metadata of a gateway's committed offset. It shows a restored, replaced or cloned gateway which
// commands another copy has taken.
type Claim struct {
	Position
	// Run identifies the start of the gateway that wrote the claim, and Seq counts the changes that it had stored.
	Run string `json:"run"`
	Seq int64  `json:"seq"`
	// Open lists, in order, the offsets of commands whose final state is not yet in the core. If Truncated is set, any
	// command after the last listed offset may be open too.
	Open      []int64 `json:"open,omitempty"`
	Truncated bool    `json:"truncated,omitempty"`
}

// OpenOffsetsMax keeps a claim within the 4,096 bytes that Kafka allows for the metadata of an offset.
const OpenOffsetsMax = 200

// IsOpen reports whether the command at an offset may lack a final state.
func (c Claim) IsOpen(offset int64) bool {
	return offset < c.Next && len(c.Open) > 0 &&
		(slices.Contains(c.Open, offset) || c.Truncated && offset > c.Open[len(c.Open)-1])
}
