package firmwaresim

import (
	"bytes"
	"encoding/json"

	"github.com/VictoriaMetrics/metrics"
	"github.com/valyala/fasthttp"
)

func (f *Fleet) handle(ctx *fasthttp.RequestCtx, exposition func([]byte) []byte) {
	switch string(ctx.Path()) {
	case "/metrics":
		var written bytes.Buffer
		f.WritePrometheus(&written)
		metrics.WriteProcessMetrics(&written)
		ctx.SetContentType("text/plain; version=0.0.4")
		ctx.SetBody(exposition(written.Bytes()))
	case "/healthz":
		ctx.SetBodyString("ok\n")
	case "/status":
		b, err := json.MarshalIndent(f.Status(), "", "  ")
		if err != nil {
			panic("BUG: encode status: " + err.Error())
		}
		ctx.SetContentType("application/json")
		ctx.SetBody(append(b, '\n'))
	default:
		ctx.Error("path not found: try /metrics, /healthz or /status", fasthttp.StatusNotFound)
	}
}
