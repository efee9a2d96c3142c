package coordinator

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"

	"sluice/core/coordinator/memlog"
	"sluice/core/record"
)

// transcript drives a coordinator by the commands of testdata, and tells after each what was written, sent and answered.
type transcript struct {
	*harness
	requests []*Request // by ticket of the transcript
	told     []bool
	end      int64 // of the log, as told
	start    int64
	sent     []string
}

func TestTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata/transcripts", func(t *testing.T, path string) {
		synctest.Test(t, func(t *testing.T) {
			s := &transcript{harness: newHarness(t, 8)}
			defer s.stop()
			s.peer.seen = func(m copyMessage) { s.sent = append(s.sent, fmt.Sprintf("to the other node: %s=%s", m.key, m.value)) }
			datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
				s.run(d)
				synctest.Wait()
				return s.news()
			})
			s.release()
		})
	})
}

func (s *transcript) run(d *datadriven.TestData) {
	text := func(key string) string {
		if !d.HasArg(key) {
			return ""
		}
		var v string
		d.ScanArgs(s.t, key, &v)
		return v
	}
	of := Transaction{}
	if d.HasArg("producer") {
		d.ScanArgs(s.t, "producer", &of.ProducerID)
	}
	if d.HasArg("epoch") {
		var epoch int
		d.ScanArgs(s.t, "epoch", &epoch)
		of.Epoch = int16(epoch)
	}
	s.stamp = 0
	if d.HasArg("number") { // of the transaction at its coordinator
		var number int32
		d.ScanArgs(s.t, "number", &number)
		epoch := int32(1)
		d.MaybeScanArgs(s.t, "coordinator", &epoch)
		s.stamp = NewStamp(epoch, number)
	}
	wait, _ := time.ParseDuration(text("by") + text("ttl"))
	switch d.Cmd {
	case "lead":
		s.release()
		s.lead()
	case "advance":
		time.Sleep(wait)
	case "hold": // writes
		s.log.Gate = make(chan struct{})
	case "write":
		s.log.Gate <- struct{}{}
	case "most": // transactions
		d.ScanArgs(s.t, "open", &s.log.Most)
	case "fail":
		s.log.Fail(errors.New("disk is gone"))
	case "repair":
		s.log.Fail(nil)
	case "down", "up":
		s.peer.mu.Lock()
		s.peer.down = d.Cmd == "down"
		s.peer.mu.Unlock()
	case "strange":
		b := record.NewBuilder(record.BuilderOptions{})
		b.Add(0, []byte("hello"), []byte("world"), nil)
		if err := s.log.AppendStrange(b.Build(nil)); err != nil {
			d.Fatalf(s.t, "%v", err)
		}
	case "put":
		if d.HasArg("producer") {
			s.asked(s.putIn(of, text("key"), text("value")))
			return
		}
		s.asked(s.ask(func(t Ticket) event { return put{ticket: t, key: text("key"), value: text("value"), ttl: wait} }))
	case "get":
		s.asked(s.get(text("key")))
	case "copy":
		s.asked(s.copyOut(text("key")))
	case "commit", "abort":
		m := Marker{Transaction: of, Commit: d.Cmd == "commit", CoordinatorEpoch: s.stamp.Epoch(), Number: s.stamp.Number()}
		if d.HasArg("coordinator") {
			var epoch int
			d.ScanArgs(s.t, "coordinator", &epoch)
			m.CoordinatorEpoch = int32(epoch)
		}
		s.asked(s.harness.end(m))
	default:
		d.Fatalf(s.t, "unknown command")
	}
}

// release lets all writes go.
func (s *transcript) release() {
	if s.log.Gate != nil {
		close(s.log.Gate)
		synctest.Wait()
		s.log.Gate = nil
	}
}

func (s *transcript) asked(r *Request) {
	s.requests, s.told = append(s.requests, r), append(s.told, false)
}

// news tells what has happened since it was last asked.
func (s *transcript) news() string {
	var out strings.Builder
	if start, _ := s.log.Ends(); start != s.start {
		s.start = start
		fmt.Fprintf(&out, "the log starts at %d\n", start)
	}
	from := s.end
	s.log.Each(func(b record.Batch, r record.Record) {
		offset := b.BaseOffset() + int64(r.OffsetDelta)
		if offset < from {
			return
		}
		s.end = offset + 1
		fmt.Fprintf(&out, "%d: %s\n", offset, describe(b, r))
	})
	s.peer.mu.Lock()
	for _, sent := range s.sent {
		fmt.Fprintln(&out, sent)
	}
	s.sent = nil
	s.peer.mu.Unlock()
	for i, r := range s.requests {
		if s.told[i] || r.refused == nil && !r.Answered() && !over(r) {
			continue
		}
		s.told[i] = true
		a, err := r.Wait(s.t.Context())
		if err != nil {
			a = err
		}
		fmt.Fprintf(&out, "#%d %v\n", i+1, a)
	}
	return out.String()
}

func over(r *Request) bool {
	select {
	case <-r.ended:
		return true
	default:
		return false
	}
}

func describe(b record.Batch, r record.Record) string {
	of := ""
	if b.IsTransactional() {
		of = fmt.Sprintf(" of producer %d epoch %d", b.ProducerID(), b.ProducerEpoch())
	}
	switch {
	case b.IsControl() && memlog.Commits(r):
		return "commit" + of
	case b.IsControl():
		return "abort" + of
	case b.IsTransactional():
		of += fmt.Sprintf(" sequence %d", b.BaseSequence()+r.OffsetDelta)
	}
	if r.Value == nil {
		return string(r.Key) + " deleted" + of
	}
	return fmt.Sprintf("%s %s%s", r.Key, r.Value, of)
}
