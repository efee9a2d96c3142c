package shard

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"sluice/core/meta"
)

// encodeRequest returns a request as it goes over the wire.
func encodeRequest(t testing.TB, a *raft.AppendEntriesRequest) []byte {
	b, err := appendRequest(nil, a)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range a.Entries {
		b = append(append(b, e.Extensions...), e.Data...)
	}
	return b
}

func entriesOf(sizes ...int) *raft.AppendEntriesRequest {
	a := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("1.first"), Addr: []byte("1.second")},
		Term:      9, PrevLogEntry: 41, PrevLogTerm: 8, LeaderCommitIndex: 40,
	}
	for i, size := range sizes {
		e := &raft.Log{Index: 42 + uint64(i), Term: 9, Type: raft.LogType(i % 6)}
		if size > 0 {
			e.Data = bytes.Repeat([]byte{byte(i + 1)}, size)
			e.AppendedAt = time.Unix(1, int64(size))
		}
		if i%3 == 1 {
			e.Extensions = []byte(fmt.Sprint("extension ", i))
		}
		a.Entries = append(a.Entries, e)
	}
	return a
}

func TestFramesKeepRequests(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	all := []*raft.AppendEntriesRequest{entriesOf(), entriesOf(0), entriesOf(5, 0, 0, 7), entriesOf(sharedBufferBytes, 1, 3<<20, 1), entriesOf(make([]int, maxFrameEntries)...)}
	for range 20 {
		sizes := make([]int, r.IntN(maxAppendEntries))
		for i := range sizes {
			sizes[i] = r.IntN(1 << r.IntN(18))
		}
		all = append(all, entriesOf(sizes...))
	}
	var wire bytes.Buffer
	for _, a := range all {
		wire.Write(encodeRequest(t, a))
	}
	in := bufio.NewReaderSize(&wire, frameReaderBytes)
	for i, want := range all {
		got, err := readRequest(in)
		if err != nil {
			t.Fatalf("request %d: %v", i, err)
		}
		if len(want.Entries) == 0 {
			got.Entries = nil
		}
		if !reflect.DeepEqual(want, got) {
			t.Fatalf("request %d with %d entries has changed", i, len(want.Entries))
		}
		for _, e := range got.Entries { // who appends to one entry must not write into the next
			if cap(e.Data) != len(e.Data) || cap(e.Extensions) != len(e.Extensions) {
				t.Fatalf("request %d: entry %d has room behind it", i, e.Index)
			}
		}
	}
	if _, err := readRequest(in); err != io.EOF {
		t.Errorf("at the end: %v", err)
	}
}

func TestFramesThatEndOrAreTooLarge(t *testing.T) {
	whole := encodeRequest(t, entriesOf(100, 0, 3))
	for n := 1; n < len(whole); n++ {
		if _, err := readRequest(bufio.NewReaderSize(bytes.NewReader(whole[:n]), frameReaderBytes)); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("%d of %d bytes: %v", n, len(whole), err)
		}
	}
	head := requestBytes + len("1.first1.second")
	for name, change := range map[string]func(b []byte){
		"entries": func(b []byte) { b[0] = 0xff },
		"names":   func(b []byte) { b[2] = 0xff },
		"zero":    func(b []byte) { b[7] = 1 },
		"type":    func(b []byte) { b[head+27] = 1 },
		"data":    func(b []byte) { b[head+32] = 0xff },
		"sum":     func(b []byte) { b[head+32], b[head+entryHeadBytes+32] = 1, 1 },
	} {
		b := slices.Clone(whole)
		change(b)
		if _, err := readRequest(bufio.NewReaderSize(bytes.NewReader(b), frameReaderBytes)); !errors.Is(err, errBadFrame) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := appendRequest(nil, entriesOf(make([]int, maxFrameEntries+1)...)); !errors.Is(err, errBadFrame) {
		t.Errorf("too many entries to send: %v", err)
	}
}

func TestFramesKeepAnswers(t *testing.T) {
	var wire []byte
	want := []raft.RPCResponse{
		{Response: &raft.AppendEntriesResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: 3}, Term: 4, LastLog: 1 << 40, Success: true}},
		{Response: &raft.AppendEntriesResponse{Term: 5, NoRetryBackoff: true}, Error: errors.New("no")},
		{Error: errStopping},
	}
	for _, a := range want {
		wire = appendAnswer(wire, a)
	}
	in := bufio.NewReader(bytes.NewReader(wire))
	for i, w := range want {
		var got raft.AppendEntriesResponse
		said, err := readAnswer(in, &got)
		if err != nil {
			t.Fatal(err)
		}
		if fmt.Sprint(said) != fmt.Sprint(w.Error) {
			t.Errorf("answer %d says %v, want %v", i, said, w.Error)
		}
		a, _ := w.Response.(*raft.AppendEntriesResponse)
		if a == nil {
			a = &raft.AppendEntriesResponse{}
		}
		if diff := cmp.Diff(*a, got); diff != "" {
			t.Errorf("answer %d: %s", i, diff)
		}
	}
}

func FuzzFrames(f *testing.F) {
	f.Add(encodeRequest(f, entriesOf(0, 3, 100)))
	f.Add(encodeRequest(f, entriesOf()))
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := readRequest(bufio.NewReaderSize(bytes.NewReader(b), frameReaderBytes))
		if err != nil {
			return
		}
		again := encodeRequest(t, a)
		if !bytes.HasPrefix(b, again) {
			t.Fatalf("%x became %x", b, again)
		}
	})
}

// TestFramesBesideEarlierReleases has each node of a cluster lead the others, one of which speaks as earlier releases do.
func TestFramesBesideEarlierReleases(t *testing.T) {
	borrowed := httptest.NewTLSServer(nil) // for its certificate, which is good for 127.0.0.1
	defer borrowed.Close()
	client := borrowed.Client().Transport.(*http.Transport).TLSClientConfig
	for _, encrypted := range []bool{false, true} {
		t.Run(fmt.Sprintf("encrypted=%v", encrypted), func(t *testing.T) {
			c := newCluster(t, 3, func(id meta.NodeID, o *Options) {
				o.withoutFrames, o.Heartbeat = id == 2, calm
				if encrypted {
					o.TLSServer = &tls.Config{Certificates: borrowed.TLS.Certificates}
					o.TLSClient = func(names []string) *tls.Config {
						return &tls.Config{RootCAs: client.RootCAs, ServerName: names[0]}
					}
				}
			})
			for _, id := range []meta.NodeID{1, 2, 3} {
				leadsWithFrames(t, c, id)
			}
		})
	}
}

// leadsWithFrames has a node lead and replicate, and looks whom it sends frames.
func leadsWithFrames(t *testing.T, c *cluster, id meta.NodeID) {
	t.Helper()
	leader := c.nodes[id]
	leader.lead()
	var last Future
	for i := range 100 {
		last = leader.group.Propose(fmt.Appendf(nil, "%d %d %s", id, i, bytes.Repeat([]byte{'x'}, i*i*i/5)))
	}
	if _, err := last.Wait(context.Background()); err != nil {
		t.Fatal(err)
	}
	for _, other := range c.others(id) {
		m := c.nodes[other]
		c.until("a follower has applied everything", func() bool { return slices.Equal(m.sm.all(), leader.sm.all()) })
		p, err := leader.group.cur.Load().trans.dialEntries(serverAddress(m.self))
		if framed := err == nil; framed != (id != 2 && other != 2) {
			t.Errorf("node %d sends frames to node %d: %v, %v", id, other, framed, err)
		}
		if err == nil {
			p.Close()
		}
	}
}
