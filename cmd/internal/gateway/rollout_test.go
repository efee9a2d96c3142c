package gateway_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"golang.org/x/sync/errgroup"

	"sluice/bridge"
	"sluice/cmd/internal/cli/command"
	"sluice/core/wait"
)

// startBridge returns the URL of a bridge that lets its visitors send commands.
func (p *publisher) startBridge() string {
	config := bridge.DefaultConfig()
	config.Core, config.Dashboard.Listen, config.Dashboard.Commands.Anonymous = []string{p.broker}, "127.0.0.1:0", true
	config.Data = p.t.TempDir()
	p.must(config.Validate())
	b, err := bridge.Open(config, bridge.Options{})
	p.must(err)
	p.must(b.Listen())
	ctx, cancel := context.WithCancel(context.Background())
	var running errgroup.Group
	for _, c := range b.Components() {
		running.Go(func() error { return c.Run(ctx) })
	}
	p.t.Cleanup(func() { cancel(); p.must(running.Wait()) })
	return b.URL()
}

// addLamp connects a device that accepts only one image, and sends a reading every two seconds once it has that.
func (g *commandGateway) addLamp(name string, image []byte, installed, rejected *atomic.Int64) {
	d := g.connect(name, func(o *paho.ClientOptions) { o.SetAutoAckDisabled(false).SetOrderMatters(false) })
	report := func() { d.Publish("city/north/power/"+name, 0, false, "1") }
	d.wait(d.Subscribe("$sluice/commands/+", 1, func(_ paho.Client, m paho.Message) {
		var c struct{ Install struct{ URL, Version string } }
		response := "$sluice/responses/" + path.Base(m.Topic())
		if json.Unmarshal(m.Payload(), &c) != nil || get(c.Install.URL) != string(image) {
			rejected.Add(1)
			d.Publish(response+"/failed", 1, false, "the image does not boot")
			return
		}
		installed.Add(1)
		d.Publish(response, 1, false, c.Install.Version)
		go func() {
			for wait.Sleep(g.ctx, 2*time.Second) {
				report()
			}
		}()
	}))
	report()
}

func TestRolloutToAThousandDevices(t *testing.T) {
	if testing.Short() {
		t.Skip("runs ten gateways and a bridge in real time")
	}
	p := newPublisher(t)
	good, bad := bytes.Repeat([]byte("good"), 50_000), bytes.Repeat([]byte("bad"), 1000)
	p.cli("upload", "lamp@2", p.file("bad.bin", bad), "--sign", p.key)
	p.cli("upload", "lamp@3", p.file("good.bin", good), "--sign", p.key)
	var gateways []*commandGateway
	var installed, rejected atomic.Int64
	url := p.startBridge()
	for n := range 10 {
		config := p.config()
		config.Name = fmt.Sprint("gw-", n)
		config.Updates.FirmwareKeys, config.Updates.Listen = []string{p.public}, "127.0.0.1:0"
		gateways = append(gateways, p.start(config))
		for i := range 100 {
			gateways[n].addLamp(fmt.Sprintf("lamp-%d-%d", n, i), good, &installed, &rejected)
		}
	}
	p.until("all devices", func() bool {
		preview := get(url + "api/v1/command-groups/preview?select=*")
		return strings.Contains(preview, `"devices":1000,"offline":0,"skipped":{}`)
	})
	rollout := func(line string, want ...string) {
		t.Helper()
		c, out := command.RolloutCommand(), &bytes.Buffer{}
		c.SetArgs(append(strings.Fields(line), "--bridge", url))
		c.PersistentFlags().String("output", "table", "")
		c.SetOut(out)
		c.SetErr(out)
		c.SetIn(&bytes.Buffer{})
		got := fmt.Sprint("error: ", c.ExecuteContext(p.ctx), "\n", out)
		for _, text := range want {
			if !strings.Contains(strings.Join(strings.Fields(got), " "), text) {
				t.Fatalf("sluice rollout %s printed\n%s\nwant %s", line, got, text)
			}
		}
	}

	rollout("start lamp@2 *", "1000 match, in stages of 10, 90, 900", "--devices 1000")
	rollout("start lamp@2 * --devices 1000 --soak 1s --id bad --wait",
		"error: the rollout is stopped", "Stage 1 of 3", "Stage 2 90 pending", "the image does not boot")
	rollout("abort bad", "State aborted")

	rollout("start lamp@3 * --devices 1000 --soak 1s --wait", "has succeeded on 0 of 1000", "State done",
		"Stage 3 900 unconfirmed")
	if installed.Load() != 1000 || rejected.Load() > 10 {
		t.Errorf("%d installations succeeded and %d failed, want 1000 and at most the 10 of the first stage",
			installed.Load(), rejected.Load())
	}
	for n, g := range gateways {
		// The stop may cancel the download of the bad image.
		_, value, _ := strings.Cut(get(g.http+"/metrics"), "\nsluice_update_downloaded_bytes_total ")
		value, _, _ = strings.Cut(value, "\n")
		if value != fmt.Sprint(len(good)) && value != fmt.Sprint(len(good)+len(bad)) {
			t.Errorf("gateway %d downloaded %s bytes, want %d once and %d at most once", n, value, len(good), len(bad))
		}
	}
}
