package edge

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"sluice/core/vfs"
	"sluice/edge/device"
	"sluice/edge/ingest"
)

// write returns the status, and the code and message of an error.
func (g *gateway) write(path, body string, headers ...string) string {
	g.t.Helper()
	status, answer := g.post(path, "text/plain", body, headers...)
	var e struct{ Code, Message, Error string }
	if err := json.Unmarshal([]byte(answer), &e); answer != "" && (err != nil || e.Error != e.Message) {
		g.t.Fatalf("%s: %d %s", path, status, answer)
	}
	return strings.TrimSpace(fmt.Sprint(status, " ", e.Code, " ", e.Message))
}

func TestInfluxWrites(t *testing.T) {
	g := startGateway(t, vfs.NewMem(), testConfig(t))
	same(t, []string{
		g.write("/write?db=plant", "m v=1\n"),
		g.write("/api/v2/write?org=o&bucket=plant/year&precision=s", packed(t, "# note\r\nm v=2 1790000000\r\n\r\nm v=3"),
			"Content-Encoding", "gzip", "Authorization", "Token any", "Expect", "100-continue"),
		g.write("/write?db=plant&precision=u", "m v=4\nm a=nan,b=5"),
		g.write("/write?db=plant", "\n"),
		g.write("/write?db=plant", "\nhello"),
		g.write("/write?db=plant&precision=d", "m v=1"),
		g.write("/api/v2/write?db=plant", "m v=1"),
		g.write("/write?db=a%2Bb", "m v=1"),
	},
		"204", "204",
		`400 invalid partial write: unable to parse line 2: field "a": invalid value "nan" `+
			`(the valid lines and fields were stored; do not send them again)`,
		"204",
		"400 invalid unable to parse line 2: no fields: expected measurement[,tag=value] field=value [timestamp] "+
			"(nothing was stored)",
		`400 invalid invalid precision "d": use ns, us, ms, s, m or h (nothing was stored)`,
		"400 invalid the parameter bucket is required "+
			"(for example, /api/v2/write?bucket=plant writes to the MQTT topic influx/plant)",
		"400 invalid the topic contains + or # (wildcards are for subscribing)",
	)
	all := g.stored()
	same(t, storedValues(all), "m v=1", "m v=2 1790000000\nm v=3", "m v=4\nm a=nan,b=5")
	same(t, headerValues(all, "mqtt.topic"), "influx/plant", "influx/plant/year", "influx/plant")
	same(t, headerValues(all, "ingest.precision"), "auto", "s", "us")
}

func TestInfluxBodiesAreSplitAtLines(t *testing.T) {
	c := testConfig(t)
	c.Routing = []ingest.Rule{{Filter: "#", Topic: "t", NoHeaders: true}}
	g := startGateway(t, vfs.NewMem(), c)
	const line = "m note=\"a\nb\",v=1" // 16 bytes
	g.Sizes().Set("t", 200)
	same(t, []string{g.write("/write?db=d&precision=s", strings.Repeat(line+"\n", 11))}, "204")
	five := strings.Repeat(line+"\n", 4) + line
	same(t, storedValues(g.stored()), five, five, line)
	same(t, headerValues(g.stored(), "ingest.precision"), "s", "s", "s")
}

func TestInfluxAuthentication(t *testing.T) {
	c, _ := withDevices(t)
	g := startGatewayWith(t, Options{Tokens: signed{}}, c)
	g.addWithPassword("se:cret", func(d *device.Device) { d.Publish = []string{"influx/plant"} }, "pump")
	const path, wrong = "/api/v2/write?bucket=plant",
		"401 unauthorized wrong name or password (use the device's name:password as the InfluxDB token)"
	same(t, []string{
		g.write(path, "m v=1", "Authorization", "Token pump:se:cret"),
		g.write(path, "m v=2", "Authorization", "Token eyJ.pump.99999999999"),
		g.write("/write?db=plant", "m v=3", "Authorization", "Basic cHVtcDpzZTpjcmV0"),
		g.write("/write?db=plant&u=pump&p=se:cret", "m v=4"),
		g.write(path, "m v=5", "Authorization", "Token pump:other"),
		g.write(path, "m v=6", "Authorization", "Token secret"),
		g.write(path, ""),
		g.write("/write?db=other&u=pump&p=se:cret", "m v=7"),
	}, "204", "204", "204", "204", wrong, wrong, wrong,
		`403 forbidden "pump" may not publish to "influx/other" (add the topic to the device's publish filters)`)
	same(t, headerValues(g.stored(), "gateway.user"), "pump", "pump", "pump", "pump")
}

func TestInfluxConnectionChecks(t *testing.T) {
	g := startGateway(t, vfs.NewMem(), testConfig(t))
	ask := func(method, path, body string) string {
		code, answer := g.request(method, path, "application/x-www-form-urlencoded", body)
		return fmt.Sprint(code, " ", answer)
	}
	same(t, []string{
		ask("GET", "/ping", ""), ask("GET", "/health", ""), ask("POST", "/query", "q=CREATE+DATABASE+%22telegraf%22"),
		ask("GET", "/query?q=SELECT+1", ""),
	},
		"204 ", `200 {"name":"sluice","status":"pass","version":"1.8.0-sluice"}`, `200 {"results":[{"statement_id":0}]}`,
		`400 {"error":"a gateway accepts no queries","hint":"read the core's topics instead"}`,
	)
}
