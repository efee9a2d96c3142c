package opcua

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gopcua/opcua/ua"

	"sluice/core/devicemsg"
	"sluice/edge/command"
	"sluice/edge/internal/opcua/opcuatest"
)

// send returns the state of a command, and the reason.
func (r *rig) send(body string) string {
	switch _, err := r.handler(r.t.Context(), devicemsg.Command{Payload: []byte(body)}); {
	case err == nil:
		return "succeeded"
	case errors.Is(err, command.ErrRefused):
		return "refused: " + err.Error()
	case errors.Is(err, command.ErrNoAnswer):
		return "unknown: " + err.Error()
	default:
		return "failed: " + err.Error()
	}
}

func TestWrites(t *testing.T) {
	r := newRig(t, `name,node,writable,min,max,states
a,ns=1;s=a
float,ns=1;s=float,true,5,30
byte,ns=1;s=byte,true
big,ns=1;s=big,true,,9007199254740993
on,ns=1;s=on,true
text,ns=1;s=text,true
mode,ns=1;s=mode,true,,,0=manual;2=auto
array,ns=1;s=array,true
gone,ns=1;s=gone,true`)
	r.config.Writes = true
	for name, v := range map[string]any{
		"float": float32(0), "byte": uint8(0), "big": int64(0), "on": false, "text": "", "mode": int16(0),
		"array": []int32{1},
	} {
		r.server.Set(name, v)
	}
	r.running()
	for _, c := range []struct {
		point, value string
		want         any // the server's value, or the beginning of the state
	}{
		{"float", "21.5", float32(21.5)}, {"float", "30", float32(30)}, {"byte", "255.0", uint8(255)},
		{"big", "9007199254740993", int64(1<<53 + 1)}, {"big", "-9223372036854775808", int64(math.MinInt64)},
		{"on", "true", true}, {"on", "0", false}, {"mode", `"auto"`, int16(2)}, {"mode", "0", int16(0)},
		{"text", `"ok"`, "succeeded"},
		{"float", "30.01", `refused: point "float": 30.01 is above the maximum 30`},
		{"float", "4", `refused: point "float": 4 is below the minimum 5`},
		{"float", `"20"`, "refused"}, {"float", "1e999", "refused"}, {"big", "9007199254740994", "refused"},
		{"byte", "256", `refused: point "byte": "256" does not fit its type Byte`},
		{"byte", "-1", "refused"}, {"byte", "1.5", "refused"}, {"byte", "true", "refused"}, {"on", "2", "refused"},
		{"text", "1", "refused"}, {"mode", "1", "refused"}, {"mode", `"off"`, "refused"}, {"array", "1", "refused"},
		{"byte", "null", "refused"}, {"byte", `1,"byte":2`, "refused"},
		{"a", "1", `refused: point "a" is not marked writable`}, {"b", "1", "refused: the point list has no point"},
		{"gone", "1", `failed: nothing was written: read the type of point "gone": BadNodeIdUnknown`},
	} {
		got := r.send(fmt.Sprintf(`{%q:%s}`, c.point, c.value))
		if prefix, ok := c.want.(string); !ok {
			equal(t, []any{got, r.server.Get(c.point)}, []any{"succeeded", c.want})
		} else if !strings.HasPrefix(got, prefix) {
			t.Errorf("%s = %s: %s, want %s", c.point, c.value, got, prefix)
		}
	}
}

func TestWriteWaitsForTheFirstConnection(t *testing.T) {
	r := newRig(t, "name,node,writable\na,ns=1;s=a,true")
	r.config.Writes = true
	r.start()
	equal(t, []any{r.send(`{"a":1}`), r.server.Get("a")}, []any{"succeeded", int32(1)})
}

func TestWriteFailsIfTheFirstConnectionDoes(t *testing.T) {
	r := newRig(t, "name,node,writable\na,ns=1;s=a,true")
	r.config.Writes = true
	r.server.SetFaults(opcuatest.Faults{Intercept: func(ua.Request, ua.Response) ua.Response { return nil }})
	r.start()
	equal(t, r.send(`{"a":1}`), "failed: nothing was written: the gateway is not connected to the OPC UA server")
}

func TestWritesAreOffByDefault(t *testing.T) {
	r := newRig(t, "name,node,writable\na,ns=1;s=a,true")
	r.running()
	equal(t, r.send(`{"a":1}`),
		"refused: writes are disabled: set writes: true on the server in the gateway's configuration")
}

func TestWriteIsSentOnce(t *testing.T) {
	fault := opcuatest.Fault
	for want, response := range map[string]ua.Response{
		"unknown: the connection was closed; the server may have applied the write": nil,
		"unknown: BadTimeout; the server may have applied the write":                fault(ua.StatusBadTimeout),
		"failed: the server rejected the write: BadNotWritable":                     fault(ua.StatusBadNotWritable),
	} {
		t.Run(want[:20], func(t *testing.T) {
			r := newRig(t, "name,node,writable\na,ns=1;s=a,true")
			r.config.Writes = true
			r.running()
			var writes atomic.Int32
			r.server.SetFaults(opcuatest.Faults{Intercept: func(request ua.Request, normal ua.Response) ua.Response {
				if _, ok := request.(*ua.WriteRequest); ok {
					writes.Add(1)
					return response
				}
				return normal
			}})
			equal(t, r.send(`{"a":1}`), want)
			r.set(2)
			r.awaitValues("a", "0", "1", "2")
			equal(t, writes.Load(), 1)
		})
	}
}
