package update

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/artifact"
	"sluice/core/devicemsg"
	"sluice/core/vfs"
	"sluice/edge/command"
)

func inBubble(t *testing.T, test func(g *gateway, disk *vfs.Mem)) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		test(newWorld().boot(t, disk, "1.0"), disk)
	})
}

func (g *gateway) expect(id string, state devicemsg.State, reason string) {
	g.t.Helper()
	if s := g.status(id); s.State != state || !strings.Contains(s.Reason, reason) {
		g.t.Errorf("%s is %s (%s), want %s (%s)", id, s.State, s.Reason, state, reason)
	}
}

var urlPattern = regexp.MustCompile(`http://[^";]+`)

func (d *fakeDevice) url() string { return string(urlPattern.Find(d.last().Payload)) }

// install does what a device with the standard profile does.
func (g *gateway) install(name string, d *fakeDevice, want []byte) {
	g.t.Helper()
	if r := g.request("GET", d.url(), "", ""); !bytes.Equal(r.Body(), want) {
		g.t.Fatalf("%s got %d with %d bytes from %q", name, r.StatusCode(), len(r.Body()), d.url())
	}
	g.must(g.queue.Answer(command.Answer{ID: name, Device: name, State: devicemsg.Succeeded}))
}

func TestManyDevicesCauseOneDownload(t *testing.T) {
	inBubble(t, func(g *gateway, _ *vfs.Mem) {
		image := g.upload("plug", "2", nil)
		g.with(func() { g.flaky = true })
		for stage, size := range []int{1, 100} {
			devices := map[string]*fakeDevice{}
			for i := range size {
				name := fmt.Sprint("d", stage, "-", i)
				devices[name] = g.connect(name)
				g.send(name, "plug@2", devicemsg.ProfileStandard, "")
			}
			after(20 * time.Second)
			for name, d := range devices {
				g.install(name, d, image)
			}
			after(5 * time.Second)
			for name, d := range devices {
				if g.expect(name, devicemsg.Succeeded, ""); g.request("GET", d.url(), "", "").StatusCode() != 404 {
					t.Errorf("%s is valid after the installation", d.url())
				}
			}
		}
		if after(10 * time.Minute); g.chunks != 3 || g.requests != 2 {
			t.Errorf("%d chunks and %d lookups crossed the uplink, want 3 and 2", g.chunks, g.requests)
		}
	})
}

func TestDownloadYieldsToReadings(t *testing.T) {
	inBubble(t, func(g *gateway, disk *vfs.Mem) {
		image, d := g.upload("plug", "2", nil), g.connect("d")
		chunks := func(wait time.Duration, want int) {
			t.Helper()
			if after(wait); g.clone().chunks != want {
				t.Fatalf("%d chunks were fetched, want %d", g.clone().chunks, want)
			}
		}
		g.with(func() { g.pause, g.rate = "outside the window", artifact.ChunkBytes/16 })
		g.send("d", "plug@2", devicemsg.ProfileStandard, "")
		chunks(time.Minute, 0)
		g.expect("d", devicemsg.AtGateway, "outside the window")
		g.with(func() {
			value := []byte(`{"id":"on","device":"d"}`)
			g.records = append(g.records, devicemsg.Record{Offset: 1, Appended: time.Now(), Value: value})
		})
		if after(5 * time.Second); d.last().ID != "on" {
			t.Fatal("a waiting install holds back a later command")
		}
		g.must(g.queue.Answer(command.Answer{ID: "on", Device: "d", State: devicemsg.Succeeded}))
		g.with(func() { g.pause = "" })
		chunks(10*time.Second, 1)
		g.with(func() { g.pause = "backlog" })
		chunks(time.Minute, 1)
		g.with(func() { g.pause = "" })
		chunks(time.Minute, 3)
		disk.SetFree(1<<20 - 1)
		chunks(time.Minute, 3)
		if n, r := len(g.updater.cached()), g.request("GET", d.url(), "", ""); n != 0 || r.StatusCode() != 503 {
			t.Fatalf("on a full disk, %d files stay, and a download gets %d", n, r.StatusCode())
		}
		disk.SetFree(1 << 30)
		chunks(time.Minute, 6)
		g.install("d", d, image)
	})
}

func TestCacheKeepsItsBudget(t *testing.T) {
	inBubble(t, func(g *gateway, _ *vfs.Mem) {
		var images [][]byte
		var devices []*fakeDevice
		for _, name := range []string{"0", "1", "2"} {
			images, devices = append(images, g.upload("plug", name, nil)), append(devices, g.connect(name))
			g.send(name, "plug@"+name, devicemsg.ProfileStandard, "")
			after(5 * time.Second)
		}
		g.expect("2", devicemsg.AtGateway, "updates.cacheBytes")
		for i, d := range devices {
			g.install(fmt.Sprint(i), d, images[i])
			after(5 * time.Second)
		}
		if n := len(g.updater.cached()); n != 2 {
			t.Errorf("the cache has %d files, want 2", n)
		}
	})
}

func TestRejectedArtifacts(t *testing.T) {
	inBubble(t, func(g *gateway, _ *vfs.Mem) {
		unsigned := func(m *artifact.Manifest) { m.Signature = nil }
		g.upload("plug", "unsigned", unsigned)
		g.upload("plug", "large", func(m *artifact.Manifest) { m.Size *= 3; *m = m.Signed(key) })
		g.upload("plug", "9", nil)
		g.upload("edge", "2", unsigned)
		g.upload("edge", "3", func(m *artifact.Manifest) { m.Hardware = "linux/mips"; *m = m.Signed(key) })
		g.upload("edge", "1.0~rc.1", nil)
		g.upload("edge", "4", nil)[7]++
		for i, c := range [][3]string{
			{"plug@unsigned", "standard", "not signed with a trusted key"}, {"plug@large", "standard", "cacheBytes"},
			{"plug@none", "hawkbit", "not in the cluster"}, {"edge@4", "tasmota", "of the kind program"},
			{"plug@9", "gateway", "of the kind firmware"}, {"edge@2", "gateway", "not signed with a trusted key"},
			{"edge@3", "gateway", "for linux/mips"}, {"edge@1.0~rc.1", "gateway", "not newer"},
			{"edge@4", "gateway", "does not match the signed hash"},
		} {
			d := g.connect(fmt.Sprint(i))
			g.send(fmt.Sprint(i), c[0], c[1], "")
			after(5 * time.Second)
			if g.expect(fmt.Sprint(i), devicemsg.Refused, c[2]); d.last().ID != "" {
				t.Errorf("%s was sent", c[0])
			}
		}
		g.oldFormat = true
		g.send("early", "edge@5", devicemsg.ProfileGateway, "")
		after(5 * time.Second)
		if g.expect("early", devicemsg.Refused, "not finalized"); g.chunks != 3 || len(g.updater.cached()) > 0 {
			t.Errorf("%d chunks were fetched, and %d files kept", g.chunks, len(g.updater.cached()))
		}
	})
}

func TestProfiles(t *testing.T) {
	const (
		tasmota  = "cmnd/plug/Backlog OtaUrl URL; Upgrade 1"
		shelly   = `plug/rpc {"id":1,"method":"Shelly.Update","params":{"url":"URL"},"src":"plug/sluice"}`
		zigbee   = `home/zigbee2mqtt/bridge/request/device/ota_update/update {"id":"a/b","transaction":"d","url":"URL"}`
		response = `home/zigbee2mqtt/bridge/response/device/ota_update/update {"transaction":`
		lamp     = "home/zigbee2mqtt/a/b"
	)
	for _, c := range []struct {
		profile, target, trigger, query string
		messages                        []string
		state                           devicemsg.State
	}{
		{"tasmota", "plug", tasmota, "cmnd/plug/Status", []string{
			`stat/plug/RESULT {"Upgrade":"Version 13 from x"}`, `stat/plug/STATUS2 {"StatusFWR":{"Version":"13(tasmota)"}}`,
			`tele/plug/INFO1 {"Info1":{"Version":"14(release-safeboot)"}}`, `tele/other/INFO1 {"Version":"14(tasmota)"}`,
			`tele/plug/INFO1 {"Info1":{"Version":"14(release-tasmota32)"}}`}, devicemsg.Succeeded},
		{"tasmota", "plug", tasmota, "", []string{`stat/plug/UPGRADE {"Upgrade":"Failed Not Enough space"}`}, "failed"},
		{"tasmota", "plug/%prefix%/", "plug/cmnd/Backlog OtaUrl URL; Upgrade 1", "",
			[]string{`plug/tele/INFO1 {"Version":"13(tasmota)"}`}, "failed"},
		{"shelly", "plug", shelly, "plug/rpc", []string{
			`plug/sluice/rpc {"id":1,"result":null}`, `plug/sluice/rpc {"id":2,"result":{"ver":"13"}}`,
			`plug/sluice/rpc {"id":2,"result":{"ver":"14"}}`}, devicemsg.Succeeded},
		{"shelly", "plug", shelly, "", []string{`plug/sluice/rpc {"id":1,"error":{"code":-103,"message":"x"}}`}, "failed"},
		{"shelly", "plug", shelly, "", []string{`plug/events/rpc {"params":{"events":[{"event":"ota_error"}]}}`}, "failed"},
		{"zigbee2mqtt", lamp, zigbee, "", []string{
			lamp + ` {"update":{"installed_version":13,"progress":5.2}}`, response + `"other","status":"error"}`,
			response + `"d","status":"ok","data":{"to":{"file_version":7,"software_build_id":"14"}}}`}, devicemsg.Succeeded},
		{"zigbee2mqtt", lamp, zigbee, "", []string{lamp + ` {"update":{"installed_version":14}}`}, devicemsg.Succeeded},
		{"zigbee2mqtt", lamp, zigbee, "", []string{response + `"d","status":"error","error":"x","data":{}}`}, "failed"},
	} {
		inBubble(t, func(g *gateway, _ *vfs.Mem) {
			g.upload("plug", "14", nil)
			d := g.connect("d")
			g.send("d", "plug@14", c.profile, c.target)
			after(5 * time.Second)
			if got := d.last().Topic + " " + strings.Replace(string(d.last().Payload), d.url(), "URL", 1); got != c.trigger {
				t.Fatalf("the device received %s, want %s", got, c.trigger)
			}
			for _, m := range c.messages {
				if g.status("d").Final {
					t.Fatalf("the installation ended before %s", m)
				}
				topic, payload, _ := strings.Cut(m, " ")
				g.queue.Observe("d", topic, []byte(payload))
				after(queryEvery)
			}
			if g.expect("d", c.state, ""); c.query != "" && (len(d.got) < 2 || d.last().Topic != c.query) {
				t.Errorf("the device was not asked for its version: %+v", d.got)
			}
		})
	}
}

func TestHawkbitAndRanges(t *testing.T) {
	inBubble(t, func(g *gateway, disk *vfs.Mem) {
		image := g.upload("os", "2", nil)
		g.send("d", "os@2", devicemsg.ProfileHawkbit, "")
		after(5 * time.Second)
		link := func(url string) string { return string(urlPattern.Find(g.request("GET", url, "", "").Body())) }
		action := link("/DEFAULT/controller/v1/d")
		file := link(action)
		if other := strings.Replace(action, "/d/", "/e/", 1); link("/DEFAULT/controller/v1/e")+link(other) != "" {
			t.Error("another device gets the deployment")
		}
		for header, want := range map[string][]byte{
			"bytes=0-0": image[:1], "bytes=7-": image[7:], "bytes=-5": image[imageBytes-5:], "bytes=9-99999999": image[9:],
			"bytes=0-1,5-6": image, "bytes=x": image,
		} {
			r := g.request("GET", file, header, "")
			if !bytes.Equal(r.Body(), want) || (r.StatusCode() == 206) != (len(want) < imageBytes) {
				t.Errorf("%s: %d with %d bytes", header, r.StatusCode(), len(r.Body()))
			}
		}
		if r := g.request("GET", file, fmt.Sprintf("bytes=%d-", imageBytes), ""); r.StatusCode() != 416 {
			t.Errorf("a range after the end: %d", r.StatusCode())
		}
		g.stop()
		g = g.boot(g.t, disk, "1.0")
		g.request("POST", action+"/feedback", "", `{"status":{"execution":"proceeding","result":{"finished":"success"}}}`)
		after(5 * time.Second)
		g.expect("d", devicemsg.Delivered, "")
		g.request("POST", action+"/feedback", "",
			`{"status":{"execution":"closed","result":{"finished":"failure"},"details":["bad board"]}}`)
		after(5 * time.Second)
		g.expect("d", devicemsg.Failed, "bad board")
	})
}

func TestRollback(t *testing.T) {
	for fault, reason := range map[string]string{
		"does not start": "exec format error", "exits": "exited", "crashes": "exit status 2", "hangs": "within 30s",
		"is offline": "within 30s", "is mislabelled": "was signed as 3",
	} {
		inBubble(t, func(g *gateway, disk *vfs.Mem) {
			g.faults["3"] = fault
			for _, version := range []string{"2", "3"} {
				g.upload("edge", version, nil)
				g.send(version, "edge@"+version, devicemsg.ProfileGateway, "")
			}
			after(2 * time.Minute)
			g.expect("2", devicemsg.Succeeded, "")
			g.expect("3", devicemsg.Failed, reason)
			for _, c := range [][2]string{{"1.0", "2"}, {"2.1", "2.1"}} { // a newer package replaces the update
				g.stop()
				if g = g.boot(g.t, disk, c[0]); g.version != c[1] {
					t.Errorf("%s: with the package %s, version %s runs", fault, c[0], g.version)
				}
			}
		})
	}
}

func TestRollbackOnAFullDiskAndAfterResets(t *testing.T) {
	for _, full := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w, disk := newWorld(), vfs.NewFault(vfs.NewMem())
			w.upload("edge", "2", nil)
			w.faults["2"] = "hangs"
			w.send("u", "edge@2", devicemsg.ProfileGateway, "")
			g := w.boot(t, disk, "1.0")
			after(10 * time.Second)
			if g.with(func() { g.version = "" }); full {
				disk.SetHook(func(op vfs.Op, _ string) error { return map[vfs.Op]error{vfs.OpCreate: syscall.ENOSPC}[op] })
				after(time.Minute)
			}
			for i := 0; i < startsMax && !full; i++ {
				g.stop()
				g = w.boot(t, disk, "1.0")
			}
			if disk.SetHook(nil); g.version != "1.0" {
				t.Fatalf("version %q runs", g.version)
			}
			after(5 * time.Second)
			g.expect("u", devicemsg.Failed, "rolled back")
		})
	}
}

func TestCorruptUpdateFallsBackToThePackage(t *testing.T) {
	inBubble(t, func(g *gateway, disk *vfs.Mem) {
		g.upload("edge", "2", nil)
		for _, id := range []string{"first", "again"} {
			g.send(id, "edge@2", devicemsg.ProfileGateway, "")
			after(time.Minute)
			g.expect(id, devicemsg.Succeeded, "")
			g.stop()
			g.must(vfs.WriteFile(disk, path("data/update", g.manifests["edge@2"]), make([]byte, imageBytes)))
			if g = g.boot(g.t, disk, "1.0"); g.version != "1.0" || len(g.updater.Alarms()) != 1 {
				t.Fatalf("version %s runs, with the alarms %q", g.version, g.updater.Alarms())
			}
		}
	})
}

func TestDownloadSyncsAFileThatAKilledProcessCreated(t *testing.T) {
	inBubble(t, func(g *gateway, disk *vfs.Mem) {
		image := g.upload("plug", "2", nil)
		name := path("data/update", g.manifests["plug@2"])
		g.must(disk.MkdirAll("data/update"))
		_, err := disk.Create(name)
		g.must(err)
		g.send("d", "plug@2", devicemsg.ProfileStandard, "")
		after(5 * time.Second)
		if got, err := vfs.ReadFile(disk.CrashClone(nil), name); !bytes.Equal(got, image) {
			t.Errorf("a power cut leaves %d of %d bytes: %v", len(got), len(image), err)
		}
	})
}

func TestResultOfAKilledProcessIsSyncedBeforeItIsUsed(t *testing.T) {
	disk := vfs.NewMem()
	killed := vfs.NewFault(disk)
	killed.SetHook(func(op vfs.Op, _ string) error { return map[vfs.Op]error{vfs.OpSyncDir: syscall.EINTR}[op] })
	if err := (programs{Last: &result{Command: "u"}}).save(killed, "."); err == nil {
		t.Fatal("the directory was not synced")
	}
	if loadPrograms(disk, ".", discard).Last == nil || loadPrograms(disk.CrashClone(nil), ".", discard).Last == nil {
		t.Error("a power cut undoes a result that was read")
	}
}

func TestVersionOrder(t *testing.T) {
	order := []string{
		"unknown", "0.2.0~dev.20270105120000.gabc1234", "0.2.0~rc.1", "0.2.0~rc.1+3.gabc1234", "0.2.0", "0.2.0+2.gf",
		"0.2.0+12.gdef5678", "0.2.1", "0.10.0", "1",
	}
	for i, a := range order {
		for j, b := range order {
			if older(a, b) != (i < j) {
				t.Errorf("older(%q, %q) is %v", a, b, i >= j)
			}
		}
	}
}

func TestProgramIsKeptOnlyIfTheSendersReturn(t *testing.T) {
	for fault, reason := range map[string]string{
		"MQTT devices": "nothing arrives from MQTT devices", "HTTP devices": "nothing arrives from HTTP devices",
		"door": `from HTTP devices on 1 of 2 topics, such as "door"`, "meter/7": "", "visitor": "",
	} {
		inBubble(t, func(g *gateway, _ *vfs.Mem) {
			senders := []sender{{"HTTP devices", "door"}, {"HTTP devices", "window"}}
			for i := range 20 {
				senders = append(senders, sender{"MQTT devices", fmt.Sprint("meter/", i)})
			}
			g.upload("edge", "2", nil)
			g.with(func() { g.senders, g.faults["2"] = senders, fault })
			after(time.Minute)
			for range 3 { // too few to expect more
				g.updater.Accepted("HTTP devices", "visitor")
				after(time.Second)
			}
			g.send("u", "edge@2", devicemsg.ProfileGateway, "")
			after(time.Minute)
			state, version := devicemsg.Succeeded, "2"
			if reason != "" {
				state, version = devicemsg.Failed, "1.0"
			}
			g.expect("u", state, reason)
			if g.version != version {
				t.Errorf("without %s, version %s runs", fault, g.version)
			}
		})
	}
}

func TestReturnToAnEarlierRelease(t *testing.T) {
	inBubble(t, func(g *gateway, disk *vfs.Mem) {
		replaces := func(version string) func(*artifact.Manifest) {
			return func(m *artifact.Manifest) { m.Replaces = version; *m = m.Signed(key) }
		}
		for i, c := range []struct {
			version        string
			change         func(*artifact.Manifest)
			reason, result string
		}{
			{"0.9", replaces("1.0"), "", "0.9"},
			{"v3", nil, "", "v3"},
			{"2", nil, "--replaces v3", "v3"},
			{"2", func(m *artifact.Manifest) { m.Replaces = "3" }, "not signed", "v3"},
			{"2", replaces("3"), "", "2"},
			{"4", nil, "", "4"},
			{"2", replaces("3"), "not newer", "4"},
			{"1.0", replaces("4"), "", "1.0"},
		} {
			g.upload("edge", c.version, c.change)
			g.send(fmt.Sprint(i), "edge@"+c.version, devicemsg.ProfileGateway, "")
			after(time.Minute)
			if c.reason == "" {
				g.expect(fmt.Sprint(i), devicemsg.Succeeded, "")
			} else {
				g.expect(fmt.Sprint(i), devicemsg.Refused, c.reason)
			}
			g.stop()
			g = g.boot(g.t, disk, "1.0")
			if g.version != c.result {
				t.Fatalf("step %d: version %s runs, want %s", i, g.version, c.result)
			}
		}
	})
}

func TestCheckOnlyAsksForTheVersion(t *testing.T) {
	for _, c := range []struct {
		profile, query, topic, response string
		state                           devicemsg.State
	}{
		{"tasmota", "cmnd/p/Status 2", "stat/p/STATUS2", `{"StatusFWR":{"Version":"14(tasmota)"}}`, "succeeded"},
		{"tasmota", "cmnd/p/Status 2", "stat/p/STATUS2", `{"StatusFWR":{"Version":"13(tasmota)"}}`, "failed"},
		{"tasmota", "cmnd/p/Status 2", "stat/p/STATUS2", `{"StatusFWR":{"Version":"14(minimal)"}}`, "failed"},
		{"shelly", "Shelly.GetDeviceInfo", "p/sluice/rpc", `{"id":2,"result":{"ver":"14"}}`, "succeeded"},
		{"shelly", "Shelly.GetDeviceInfo", "p/sluice/rpc", `{"id":2,"result":{"ver":"13"}}`, "failed"},
	} {
		inBubble(t, func(g *gateway, _ *vfs.Mem) {
			d := g.connect("check")
			g.send("check", "plug@14", c.profile, "p")
			after(5 * time.Second)
			got := d.last().Topic + " " + string(d.last().Payload)
			if !strings.Contains(got, c.query) || g.requests > 0 {
				t.Fatalf("the device received %s, after %d lookups", got, g.requests)
			}
			g.queue.Observe("check", c.topic, []byte(c.response))
			after(5 * time.Second)
			g.expect("check", c.state, "")
		})
	}
}
