// Package commitpause defines the protocol extension with which a backup briefly pauses transaction commits, so that
// it can read the end offsets of all partitions and the offsets of all groups between two commits.
//
// The backup sends a [Request] to every node, as a tagged field of ListTransactions. A node that supports the extension
// and allows the sender to use it returns a [Response] in the same field. Any other broker ignores the field.
// bridge/backup/DESIGN.md describes the whole procedure.
package commitpause

import (
	"encoding/json"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Tag is the number of the tagged field. Its value is JSON.
const Tag = 10_002

// Max is the time after which a node ends a pause by itself, for example because the backup was killed. It is half of
// the shortest default transaction timeout, that of Kafka Streams.
const Max = 5 * time.Second

// Request begins or ends a pause on one node.
type Request struct {
	ID     string `json:"id"` // chosen by the sender; pauses with different ids are independent
	Resume bool   `json:"resume,omitempty"`
}

// Response is sent when a pause has begun and the earlier commits have all their markers, or when it has ended.
type Response struct {
	// Coordinators are the partitions of the group and transaction coordinators that the node serves. Total is their
	// number in the cluster. The pause is complete only if the nodes together serve all of them.
	Coordinators []string `json:"coordinators,omitempty"`
	Total        int      `json:"total"`
	// Problem is the reason why the pause could not begin, or did not hold until its end.
	Problem string `json:"problem,omitempty"`
}

// Set stores a message in the tagged fields.
func Set[M Request | Response](tags *kmsg.Tags, m M) {
	value, err := json.Marshal(m)
	if err != nil {
		panic("BUG: cannot encode the request or response for pausing transaction commits: " + err.Error())
	}
	tags.Set(Tag, value)
}

// Get returns the message in the tagged fields, and false if there is no valid one.
func Get[M Request | Response](tags *kmsg.Tags) (m M, ok bool) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == Tag {
			ok = json.Unmarshal(value, &m) == nil
		}
	})
	return m, ok
}
