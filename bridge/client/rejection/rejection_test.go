package rejection

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// scripted is a connection that answers what it was given, a few bytes at a time.
type scripted struct {
	net.Conn
	answer *bytes.Reader
	step   int
}

func (s *scripted) Write(b []byte) (int, error) { return len(b), nil }

func (s *scripted) Read(b []byte) (int, error) { return s.answer.Read(b[:min(len(b), s.step)]) }

// frame puts the size and the correlation id before an answer; flexible heads end with a byte for their tags.
func frame(id int32, flexible bool, body []byte) []byte {
	head := binary.BigEndian.AppendUint32(nil, uint32(id))
	if flexible {
		head = append(head, 0)
	}
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(head)+len(body))), append(head, body...)...)
}

// A rejection is kept until the partition accepts a batch, however the response is split into reads.
func TestWatcher(t *testing.T) {
	answer := func(id int32, version int16, code int16) []byte {
		resp := kmsg.NewPtrProduceResponse()
		resp.SetVersion(version)
		topic, part := kmsg.NewProduceResponseTopic(), kmsg.NewProduceResponseTopicPartition()
		text := "The disk of node 3 is low"
		if part.Partition, part.ErrorCode = 7, code; code != 0 {
			part.ErrorMessage = &text
		}
		topic.Partitions = append(topic.Partitions, part)
		resp.Topics = append(resp.Topics, topic)
		return frame(id, resp.IsFlexible(), resp.AppendTo(nil))
	}
	request := func(key, version int16, id int32) []byte {
		b := binary.BigEndian.AppendUint16(make([]byte, 4), uint16(key))
		b = binary.BigEndian.AppendUint16(b, uint16(version))
		return append(binary.BigEndian.AppendUint32(b, uint32(id)), "..."...)
	}
	for _, version := range []int16{8, 9, 13} {
		for _, step := range []int{1, 7, 4096} {
			var a Watcher
			stream := append(frame(1, false, []byte("metadata")), frame(2, false, nil)...)
			stream = append(stream, answer(3, version, kerr.KafkaStorageError.Code)...)
			after := len(stream)
			stream = append(stream, answer(4, version, 0)...)
			conn := a.Watch(&scripted{answer: bytes.NewReader(stream), step: step})
			for id, key := range []int16{3, 18, 0, 0} {
				if _, err := conn.Write(request(key, version, int32(id+1))); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := io.ReadFull(conn, make([]byte, after)); err != nil {
				t.Fatal(err)
			}
			if got, ok := a.Last(7); !ok || !errors.Is(got.Code, kerr.KafkaStorageError) ||
				got.Message != "The disk of node 3 is low" {
				t.Errorf("version %d in steps of %d: refused were %+v", version, step, got)
			}
			if rest, err := io.ReadAll(conn); err != nil || !bytes.Equal(rest, stream[after:]) {
				t.Fatalf("version %d in steps of %d: the client read %q, %v", version, step, rest, err)
			}
			if got, ok := a.Last(7); ok {
				t.Errorf("version %d in steps of %d: still refused: %+v", version, step, got)
			}
		}
	}
}
