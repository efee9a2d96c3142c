//go:build upgrade

package upgrade

import (
	"encoding/json"
	"testing"
)

// formats are the versions that a release writes to new data directories. f0376a8 reports neither, so it has zeros.
type formats struct{ cluster, gateway int }

// older selects the checks about finalising: it reports which formats of a release are older than this release's.
type older struct{ cluster, gateway bool }

// olderFormats compares new data directories. It does not use the status of upgraded data, because a release that
// finalised too early would then disable the checks that are meant to catch it.
func olderFormats(t *testing.T, old release) older {
	t.Helper()
	was, is := formatsOf(t, old), formatsOf(t, current(t))
	t.Logf("formats of %s: %+v; of this release: %+v", old.name, was, is)
	if is.cluster < max(was.cluster, 1) || is.gateway < max(was.gateway, 1) {
		t.Fatal("this release reports a lower format version, or none")
	}
	return older{cluster: was.cluster < is.cluster, gateway: was.gateway < is.gateway}
}

func formatsOf(t *testing.T, r release) formats {
	t.Helper()
	n := newNode(t, 1)
	n.run(t, r)
	defer n.kill()
	g := newGateway(t, n.kafka)
	g.run(t, r)
	defer g.kill()
	var cluster struct{ NewestLevel int }
	runJSON(t, &cluster, r.program("sluice"), "cluster", "status", "--http", n.http)
	s, err := g.status()
	if err != nil {
		t.Fatal(err)
	}
	return formats{cluster: cluster.NewestLevel, gateway: s.Format.Version}
}

// runJSON runs a command with -o json and decodes its output.
func runJSON(t *testing.T, into any, name string, args ...string) {
	t.Helper()
	out := run(t, name, append(args, "-o", "json")...)
	if err := json.Unmarshal([]byte(out), into); err != nil {
		t.Fatalf("%v in\n%s", err, out)
	}
}
