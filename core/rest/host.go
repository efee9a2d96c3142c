package rest

import (
	"fmt"

	"github.com/valyala/fasthttp"

	"sluice/core/origin"
)

// checkHost rejects a request whose Host header is a public name that is not ours. The owner of that name could make it
// resolve to this machine (DNS rebinding), and a browser would then let the owner's pages read our responses. Requests
// that need credentials are exempt, because a browser keeps credentials separate for each name.
func (s *Server) checkHost(ctx *fasthttp.RequestCtx, path string) bool {
	host := string(ctx.Host())
	if s.options.Hosts == nil || s.options.Guard.requiresLogin(path) || origin.IsOwnHost(host, s.options.Hosts) {
		return true
	}
	fail(ctx, fasthttp.StatusMisdirectedRequest, fmt.Sprintf("the Host header %q is not a name of this node", host),
		"use the node's IP address or an advertised name, or add the name to httpHosts in the node's configuration")
	return false
}
