package position

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/topics"
	"sluice/core/leader"
	"sluice/core/systopic"
)

// The first two bytes of a value in systopic.Restores: the format, and the type of the record.
const (
	mappingFormat = 1

	typeBegin = 'b'
	typeRuns  = 'r'
	typeEnd   = 'e'
)

// runsMax keeps a record below 500 kB, half of the default max.message.bytes, even with the longest varints.
const runsMax = 16_384

// Copy identifies the restore of one partition.
type Copy struct {
	Backup    string `json:"backup"`    // the backup's time
	SourceID  string `json:"source_id"` // the topic's id in the backup; see FormatID
	TargetID  string `json:"target_id"`
	Partition int32  `json:"partition"`
}

// run is a range of consecutive source offsets that received consecutive target offsets.
type run struct{ source, target, length int64 }

// Recorder writes the offset mapping of a Copy to systopic.Restores. A nil Recorder records nothing.
type Recorder struct {
	client *kgo.Client
	key    []byte
	runs   []run // not written yet
}

// CreateTopic creates systopic.Restores unless it exists.
func CreateTopic(ctx context.Context, client *kgo.Client) error {
	return topics.Create(ctx, kadm.NewClient(client), systopic.Restores)
}

// BeginCopy must be called before the first record is restored, and again when an interrupted restore resumes. Readers
// that have a position in an earlier topic of the same name then wait for [Recorder.Finish].
func BeginCopy(ctx context.Context, client *kgo.Client, c Copy) (*Recorder, error) {
	key, err := json.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("encode the mapping from original to restored offsets: %w", err)
	}
	r := &Recorder{client: client, key: key}
	if err := r.write(ctx, []byte{mappingFormat, typeBegin}); err != nil {
		return nil, err
	}
	return r, nil
}

// Add notes the offset that a record received.
func (r *Recorder) Add(source, target int64) {
	if r == nil {
		return
	}
	if n := len(r.runs); n > 0 {
		if last := &r.runs[n-1]; source == last.source+last.length && target == last.target+last.length {
			last.length++
			return
		}
	}
	r.runs = append(r.runs, run{source, target, 1})
}

// Flush writes what was added. Call it before each checkpoint. Adding a record again after a crash is harmless.
func (r *Recorder) Flush(ctx context.Context) error {
	for r != nil && len(r.runs) > 0 {
		n := min(len(r.runs), runsMax)
		if err := r.write(ctx, encodeRuns(r.runs[:n])); err != nil {
			return err
		}
		r.runs = r.runs[n:]
	}
	return nil
}

// Finish flushes, and marks the copy as complete.
func (r *Recorder) Finish(ctx context.Context) error {
	if err := r.Flush(ctx); err != nil || r == nil {
		return err
	}
	return r.write(ctx, []byte{mappingFormat, typeEnd})
}

func (r *Recorder) write(ctx context.Context, value []byte) error {
	record := &kgo.Record{Topic: systopic.Restores, Key: r.key, Value: value}
	if err := leader.ProduceSync(ctx, r.client, record).FirstErr(); err != nil {
		return fmt.Errorf("write the mapping from original to restored offsets to topic %s: %w", systopic.Restores, err)
	}
	return nil
}

func encodeRuns(runs []run) []byte {
	value, previous := []byte{mappingFormat, typeRuns}, run{}
	for _, r := range runs {
		value = binary.AppendVarint(value, r.source-previous.source-previous.length)
		value = binary.AppendVarint(value, r.target-previous.target-previous.length)
		value, previous = binary.AppendVarint(value, r.length), r
	}
	return value
}

// errMapping is returned for a mapping that cannot be decoded.
var errMapping = errors.New("the mapping from original to restored offsets is corrupt or was written by a " +
	"newer release")

// offsetMax keeps sums of decoded offsets from overflowing.
const offsetMax = 1 << 60

func decodeRuns(value []byte) (runs []run, err error) {
	if len(value) < 2 || value[0] != mappingFormat || value[1] != typeRuns {
		return nil, errMapping
	}
	var r run
	for value = value[2:]; len(value) > 0; runs = append(runs, r) {
		var fields [3]int64
		for i := range fields {
			v, n := binary.Varint(value)
			if n <= 0 {
				return nil, errMapping
			}
			fields[i], value = v, value[n:]
		}
		r = run{r.source + r.length + fields[0], r.target + r.length + fields[1], fields[2]}
		if min(r.source, r.target, r.length-1) < 0 || max(r.source, r.target, r.length) > offsetMax {
			return nil, errMapping
		}
	}
	return runs, nil
}
