package edge

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"sluice/core/vfs"
)

// A card has forgotten a part of the buffer between two starts: the gateway starts, has every message but the damaged one, and takes more.
func TestDamagedBuffer(t *testing.T) {
	c, fs := testConfig(t), vfs.NewMem()
	g := startGateway(t, fs, c)
	var want []string
	for i := range 20 {
		if code, answer := g.post("/v1/ingest/a", "text/plain", strconv.Itoa(i)); code != 200 {
			t.Fatalf("HTTP %d %s", code, answer)
		}
		want = append(want, strconv.Itoa(i))
	}
	size := g.Buffer().Log().Bytes()
	g.mustStop()
	f, err := fs.Open(filepath.Join(c.DataDir, "buffer", "00000000000000000000.log"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{0xff, 0xff, 0xff}, size/2); err != nil {
		t.Fatal(err)
	}
	f.Close()
	g = startGateway(t, fs, c)
	got := storedValues(g.stored())
	if len(got) != len(want)-1 || got[0] != want[0] || got[len(got)-1] != want[len(want)-1] {
		t.Errorf("stored are %v", got)
	}
	if code, answer := g.post("/v1/ingest/a", "text/plain", "new"); code != 200 {
		t.Fatalf("HTTP %d %s", code, answer)
	}
	g.mustStop()
}

// A power cut has spoilt small files beside the buffer: the gateway starts without them, and has all messages.
func TestDamagedFiles(t *testing.T) {
	c := testConfig(t)
	g := startGateway(t, vfs.OS, c)
	if code, answer := g.post("/v1/ingest/a", "text/plain", "old"); code != 200 {
		t.Fatalf("HTTP %d %s", code, answer)
	}
	for _, name := range []string{"sessions.state", "journal.position", "clock"} {
		g.mustStop()
		if err := os.WriteFile(filepath.Join(c.DataDir, name), make([]byte, 32<<10), 0o600); err != nil {
			t.Fatal(err)
		}
		g = startGateway(t, vfs.OS, c)
		same(t, storedValues(g.stored()), "old")
	}
	d, _ := g.connect(4, hello{id: "dev", clean: true})
	d.publish(publish{topic: "a", payload: "new", qos: 1, id: 1})
	d.acked(puback, 1)
	same(t, storedValues(g.stored()), "old", "new")
	g.mustStop()
}

// The file of sessions is damaged so that reading it ends the process. After three such starts the gateway begins a new one.
func TestSessionsThatEndTheProcess(t *testing.T) {
	c := testConfig(t)
	onTrial := Options{FormatAllows: func(version int) bool { return version <= 4 }}
	g := startGatewayWith(t, onTrial, c)
	g.mustStop()
	sessions := filepath.Join(c.DataDir, "sessions.db")
	if _, err := os.Stat(sessions + ".opening"); err == nil {
		t.Fatal("a good start counts as a bad one")
	}
	for _, x := range []struct {
		starts   int
		setAside bool
	}{{2, false}, {3, true}} {
		if err := os.WriteFile(sessions+".opening", make([]byte, x.starts), 0o600); err != nil {
			t.Fatal(err)
		}
		g = startGatewayWith(t, onTrial, c)
		g.mustStop()
		if _, err := os.Stat(sessions + ".damaged"); (err == nil) != x.setAside {
			t.Errorf("after %d starts that ended: set aside %v", x.starts, err == nil)
		}
	}
}
