package rest

import (
	"errors"
	"fmt"
	"net"

	"github.com/valyala/fasthttp"
)

// rejectMalformed responds to a request that cannot be read, in the format of the JSON API's errors.
func rejectMalformed(ctx *fasthttp.RequestCtx, err error) {
	status, text := fasthttp.StatusBadRequest, "the request is not valid HTTP"
	network, isNetwork := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, fasthttp.ErrBodyTooLarge):
		status = fasthttp.StatusRequestEntityTooLarge
		text = fmt.Sprintf("the request's body is larger than %d KiB", requestBytesMax>>10)
	case errors.As(err, new(*fasthttp.ErrSmallBuffer)):
		status = fasthttp.StatusRequestHeaderFieldsTooLarge
		text = fmt.Sprintf("the request's header is larger than %d KiB", headBytesMax>>10)
	case isNetwork && network.Timeout():
		status, text = fasthttp.StatusRequestTimeout, "the request did not arrive in time"
	}
	ctx.Error(fmt.Sprintf("{\"error\":%q}\n", text), status)
	ctx.SetContentType("application/json")
}
