// Package schemabackup defines the protocol extension with which a restore writes the schema registry. A backup needs
// none: it fetches the registry's topic.
//
// The restore sends a [Request] to any node, as a tagged field of DescribeCluster. A node that supports the extension
// returns a [Response] in the same field. Any other broker ignores the field.
package schemabackup

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Tag is the number of the tagged field. Its value is JSON.
const Tag = 10_003

// RequestBytesMax limits a request. It holds the largest schema even if JSON escapes every byte, and fits a request
// between nodes.
const RequestBytesMax = 15 << 20

// Record is the last record of a key in the registry's topic. core/schema/FORMAT.md describes them.
type Record struct {
	Key   string          `json:"key"`
	Value json.RawMessage `json:"value"`
}

// Request restores records. The sender needs Alter on the cluster.
type Request struct {
	Records   []Record `json:"records,omitempty"`
	CheckOnly bool     `json:"checkOnly,omitempty"` // report conflicts, and write nothing
	// Begin is set in the first request. The registry then continues well above LastID, the highest id of the backup.
	Begin  bool  `json:"begin,omitempty"`
	LastID int32 `json:"lastID,omitempty"`
}

// Response has the reason why a request failed, if it did.
type Response struct {
	Problem string   `json:"problem,omitempty"`
	Added   []string `json:"added,omitempty"` // the subject of each version that the registry lacked
}

// Set stores a message in the tagged fields. It fails if a record's value is not JSON.
func Set[M Request | Response](tags *kmsg.Tags, m M) error {
	value, err := json.Marshal(m)
	if err == nil {
		tags.Set(Tag, value)
	}
	return err
}

// Get returns the message in the tagged fields, and false if there is no valid one.
func Get[M Request | Response](tags *kmsg.Tags) (m M, ok bool) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == Tag {
			ok = len(value) <= RequestBytesMax && json.Unmarshal(value, &m) == nil
		}
	})
	return m, ok
}
