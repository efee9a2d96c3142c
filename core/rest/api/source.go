package api

import (
	"mime"
	"net/http"

	"github.com/valyala/fasthttp"

	"sluice/core/origin"
)

// CheckSource refuses what a web page elsewhere may have made a browser send.
func (a *API) CheckSource(ctx *fasthttp.RequestCtx) error {
	if ctx.IsGet() || ctx.IsHead() {
		return nil // no other page can read the answer
	}
	// A page elsewhere sends this type only after the browser has asked this server, which never allows it.
	if kind, _, _ := mime.ParseMediaType(string(ctx.Request.Header.ContentType())); kind != "application/json" {
		return Refuse(http.StatusUnsupportedMediaType, "this method requires the header Content-Type: application/json").
			Hinted("curl -H 'Content-Type: application/json' -d '{...}'")
	}
	from := string(ctx.Request.Header.Peek("Origin"))
	if !origin.IsSame(from, string(ctx.Request.Header.Peek("Sec-Fetch-Site")), string(ctx.Host())) {
		return Refuse(http.StatusForbidden, "cross-origin request from %q rejected", from)
	}
	return nil
}
