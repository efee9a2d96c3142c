package connectors

import (
	"net/http"

	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttpadaptor"

	"sluice/bridge/connect"
	"sluice/core/rest"
)

// catalogs returns the REST catalog of each Iceberg sink, below /iceberg/ and the connector's name.
func catalogs(connectors []connect.Connector) map[string]rest.Handler {
	handlers := map[string]rest.Handler{}
	for _, c := range connectors {
		if sink, ok := c.Sink.(interface{ Catalog() http.Handler }); ok {
			prefix := "/iceberg/" + c.Name
			handlers[prefix+"/"] = handler(fasthttpadaptor.NewFastHTTPHandler(http.StripPrefix(prefix, sink.Catalog())))
		}
	}
	return handlers
}

type handler fasthttp.RequestHandler

func (h handler) Serve(ctx *fasthttp.RequestCtx, _ rest.Caller) { h(ctx) }
