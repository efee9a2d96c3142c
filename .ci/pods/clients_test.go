package pods

import (
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// readingArrives waits until the value 21.5 is in a file of the connector's volume.
func (c *cluster) readingArrives(volume string) {
	c.t.Helper()
	c.waitFor("21.5", "the connector's file", func() ([]byte, error) {
		files, err := filepath.Glob(filepath.Join(volume, "archive", "mqtt", "*.csv"))
		if len(files) == 0 {
			return nil, err
		}
		return os.ReadFile(files[0])
	})
}

func (c *cluster) waitFor(want, where string, read func() ([]byte, error)) {
	c.t.Helper()
	deadline := time.Now().Add(startWithin)
	for now := range time.Tick(100 * time.Millisecond) {
		got, err := read()
		if strings.Contains(string(got), want) {
			return
		}
		if now.After(deadline) {
			c.t.Fatalf("%s: got %q, %v; want %s", where, got, err, want)
		}
	}
}

func TestServiceAnnotations(t *testing.T) {
	got := map[string]string{}
	for _, o := range render(t, withClients, "replicas=2") {
		if o.Kind == "Service" {
			got[o.Metadata.Name] = o.Metadata.Annotations["example.org/name"]
		}
	}
	want := map[string]string{
		"sluice": "bootstrap", "sluice-nodes": "", "sluice-outside-0": "core-0", "sluice-outside-1": "core-1",
		"sluice-gateway": "mqtt", "sluice-bridge": "dashboard", "sluice-connect": "connect",
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestChartWithEverything connects through the IPv4 form of this address.
func TestNodePortOnIPv6(t *testing.T) {
	core := find(render(t, "outside.type=NodePort"), "StatefulSet", "sluice")
	args := strings.Join(core.Spec.Template.Spec.Containers[0].Args, " ")
	args = strings.NewReplacer("$(HOST_IP)", "2001:db8::7", "$(POD_INDEX)", "2").Replace(args)
	_, address, _ := strings.Cut(args, "OUTSIDE://")
	address, _, _ = strings.Cut(address, " ")
	if host, port, err := net.SplitHostPort(address); host != "2001:db8::7" || port != "31092" {
		t.Errorf("the advertised address %q has host %q and port %q: %v", address, host, port, err)
	}
}
