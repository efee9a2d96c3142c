package shadow

import (
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"sluice/core/devicemsg"
	"sluice/core/vfs"
)

// rig is a store with the device lamp.
type rig struct {
	*testing.T
	*Store
	disk     *vfs.Fault
	lamp     *Link
	instance string
	received []string
	// durable is what a power cut would have left when the last message was sent.
	durable *vfs.Mem
}

func open(t *testing.T, disk *vfs.Mem) *rig {
	r := &rig{T: t, disk: vfs.NewFault(disk)}
	var err error
	if r.Store, err = Open(Options{
		FS: r.disk, File: "/" + FileName, Gateway: "gw", Now: func() time.Time { return time.Unix(7, 0) },
		Instance: func(string) (string, error) { return r.instance, nil }, Logger: slog.New(slog.DiscardHandler),
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	r.lamp = r.Attach("lamp", func(topic string, payload []byte) {
		r.received = append(r.received, strings.TrimPrefix(topic, "$aws/things/lamp/shadow/")+" "+string(payload))
		r.durable = disk.CrashClone(func() bool { return false })
	})
	r.Attach("other", func(topic string, _ []byte) { t.Errorf("another device received %s", topic) })
	return r
}

// expect compares the messages so far, each up to the length of its expected text.
func (r *rig) expect(want ...string) {
	r.Helper()
	got := r.received
	for i := range min(len(got), len(want)) {
		if strings.HasPrefix(got[i], want[i]) {
			got[i] = want[i]
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		r.Error(diff)
	}
	r.received = nil
}

func (r *rig) request(op, payload string, want ...string) {
	r.Helper()
	r.lamp.Request(op, []byte(payload))
	r.expect(want...)
}

func (r *rig) desire(change string, want ...string) {
	r.Helper()
	c := devicemsg.Command{Sender: devicemsg.ShadowReceiver, Payload: []byte(`[{"device":"lamp",` + change + `}]`)}
	if _, err := r.Apply(r.Context(), c); err != nil {
		r.Fatal(err)
	}
	r.expect(want...)
}

const accepted, documents = "update/accepted", "update/documents"

func TestDocuments(t *testing.T) {
	r := open(t, vfs.NewMem())
	r.request("get", "", `get/rejected {"code":404,"message":"No shadow exists with name: 'lamp'","timestamp":7}`)
	const on = `"state":{"reported":{"on":false}},"metadata":{"reported":{"on":{"timestamp":7}}},"version":1`
	r.request("update", `{"state":{"reported":{"on":false},"desired":{"on":false}},"clientToken":"a"}`,
		`update/accepted {`+on+`,"timestamp":7,"clientToken":"a"}`,
		`update/documents {"current":{`+on+`},"timestamp":7,"clientToken":"a"}`)
	r.desire(`"digest":"d","desired":{"on":true}`,
		`update/accepted {"state":{"desired":{"on":true}}`, `update/documents {"previous":{`+on+`},"current":{`,
		`update/delta {"state":{"on":true},"metadata":{"on":{"timestamp":7}},"version":2,"timestamp":7}`)
	r.request("get", "{}\x00",
		`get/accepted {"state":{"desired":{"on":true},"reported":{"on":false},"delta":{"on":true}},"metadata":{`)
	r.request("update", `{"state":{"reported":{"on":false}}}`, accepted, documents) // no loop
	r.request("update", `{"state":{"reported":{"on":true}},"version":3}`, accepted, documents)
	r.lamp.Subscribed()
	r.expect()
	r.request("update", `{"state":{"reported":null}}`, accepted, documents, `update/delta {"state":{"on":true}`)
	r.request("delete", `{"clientToken":"b"}`, `delete/accepted {"version":6,"timestamp":7,"clientToken":"b"}`)
	r.request("get", "", `get/accepted {"state":{"desired":{"on":true},"delta"`)
	r.desire(`"revision":2`, `update/accepted {"state":{"desired":{"on":null}}`, documents)
	r.request("delete", "", `delete/rejected {"code":404`)
}

func TestRejectedUpdatesChangeNothing(t *testing.T) {
	r := open(t, vfs.NewMem())
	r.request("update", `{"state":{"reported":{"a":1}}}`, accepted, documents)
	for payload, code := range map[string]int{
		``: 400, `{`: 400, `[]`: 400, `{"state":1}`: 400, `{"state":{}}`: 400, `{"state":{"reported":[]}}`: 400,
		"{\"state\":{\"reported\":{\"a\":\"\xff\"}}}":                     400,
		`{"state":{"reported":{}},"version":"1"}`:                         400,
		`{"state":{"desired":{"a":2}}}`:                                   403,
		`{"state":{"reported":{"a":2}},"version":7}`:                      409,
		fmt.Sprintf(`{"state":{"reported":{"a":"%09000d"}}}`, 0):          413,
		fmt.Sprintf(`{"state":{"reported":{}},"clientToken":"%065d"}`, 0): 400,
	} {
		r.request("update", payload, fmt.Sprintf(`update/rejected {"code":%d,`, code))
	}
	if e := r.entries["lamp"]; e.Version != 1 || r.status().Rejected != 12 {
		t.Errorf("the shadow is %+v, and the status %+v", e, r.status())
	}
}

func TestPowerCutKeepsWhatTheDeviceWasSent(t *testing.T) {
	r := open(t, vfs.NewMem())
	r.desire(`"digest":"d","desired":{"a":1,"b":2}`, accepted, documents, "update/delta")
	r = open(t, r.durable)
	r.request("update", `{"state":{"reported":{"a":1}}}`, accepted, documents)
	r = open(t, r.durable)
	r.lamp.Subscribed()
	r.expect(`update/delta {"state":{"b":2},"metadata":{"b":{"timestamp":7}},"version":2`)
	if pending, _ := r.Pending(1000); fmt.Sprint(pending) != "[{gw lamp 2 1 d map[a:1] map[]}]" {
		t.Errorf("after a start, %v are pending", pending)
	}
}

func TestFullDiskRejectsUpdatesAndStillServes(t *testing.T) {
	r := open(t, vfs.NewMem())
	r.desire(`"digest":"d","desired":{"a":1}`, accepted, documents, "update/delta")
	r.disk.SetHook(func(vfs.Op, string) error { return syscall.ENOSPC })
	r.request("update", `{"state":{"reported":{"b":1}}}`, `update/rejected {"code":500`, documents)
	r.request("get", "", `get/accepted {"state":{"desired":{"a":1}`)
	if len(r.Alarms()) != 1 {
		t.Errorf("the alarms are %q", r.Alarms())
	}
	r.disk.SetHook(nil)
	if r.request("update", `{"state":{"reported":{"b":1}}}`, accepted, documents); r.Alarms() != nil {
		t.Errorf("the alarms are %q", r.Alarms())
	}
}

func TestChangesFromTheBridge(t *testing.T) {
	r := open(t, vfs.NewMem())
	r.desire(`"digest":"1","desired":{"a":1}`, accepted, documents, "update/delta")
	r.desire(`"revision":1,"digest":"2","desired":{"a":2}`, accepted, documents, "update/delta")
	pending, _ := r.Pending(1000)
	r.Reported(pending)
	r.desire(`"digest":"1","desired":{"a":1}`) // from a second bridge, or a restored topic
	if pending, _ = r.Pending(1000); len(pending) != 1 || pending[0].Digest != "2" {
		t.Errorf("after an outdated change, %v are pending", pending)
	}
	r.desire(`"revision":2,"digest":"2","desired":{"a":2},"version":40`,
		`update/delta {"state":{"a":2},"metadata":{"a":{"timestamp":7}},"version":40`)
	if r.Reported(pending); r.status().Unreported != 1 {
		t.Error("the new version is not pending")
	}
	r.request("update", `{"state":{"reported":{"a":2}}}`, accepted, documents)
	r.instance = "replaced"
	r.lamp.Subscribed()
	r.expect(`update/delta {"state":{"a":2},"metadata":{"a":{"timestamp":7}},"version":42`)
	r.request("update", `{"state":{"reported":{"a":2}}}`, accepted, documents)
	r.desire(`"revision":2,"moved":true`, accepted, documents)
	r.request("get", "", `get/rejected {"code":404`)
	if _, err := r.Apply(t.Context(), devicemsg.Command{Sender: "ana (dashboard)", Payload: []byte("[]")}); err == nil {
		t.Error("a person's command was applied")
	}
}

func TestDeviceClearsDesiredValues(t *testing.T) {
	r := open(t, vfs.NewMem())
	expectPending := func(want string) {
		t.Helper()
		if pending, _ := r.Pending(1000); fmt.Sprint(pending) != want {
			t.Errorf("%v are pending, want %s", pending, want)
		}
	}
	r.desire(`"digest":"1","desired":{"a":1,"b":{"c":2,"d":3}}`, accepted, documents, "update/delta")
	r.request("update", `{"state":{"desired":{"a":null,"b":{"c":5}}}}`, `update/rejected {"code":403`)
	r.request("update", `{"state":{"desired":{"a":null,"b":{"c":null}}}}`,
		`update/accepted {"state":{"desired":{"a":null,"b":{"c":null}}}`, documents)
	r = open(t, r.durable)
	r.request("get", "", `get/accepted {"state":{"desired":{"b":{"d":3}},"delta":{"b":{"d":3}}}`)
	expectPending("[{gw lamp 2 2 1 map[] map[a:1 b:map[c:2]]}]")
	r.desire(`"revision":1,"digest":"2","desired":{"a":1}`) // the bridge did not know yet
	r.desire(`"revision":2,"digest":"3","desired":{"b":{"d":3}}`)
	expectPending("[{gw lamp 2 2 3 map[] map[]}]")

	r.request("update", `{"state":{"reported":{"a":1},"desired":null}}`,
		`update/accepted {"state":{"desired":{"b":null},"reported":{"a":1}}`, documents)
	r.desire(`"revision":3,"digest":"3","desired":{"b":{"d":3}}`, accepted, documents, "update/delta") // set again
	r.request("update", `{"state": null}`, accepted, documents)
	r.request("get", "", `get/rejected {"code":404`)
}
