package update

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"sluice/core/devicemsg"
	"sluice/core/wait"
)

const (
	// filesPath, a command's token and a file name form the path of a download.
	filesPath = "/a/"
	// connectionsMax limits memory and open files. Further connections wait in the kernel's backlog.
	// Limit: Connections to a gateway's firmware server.
	connectionsMax = 1024
	// requestTimeout limits the time that a connection may take for a request, and may idle between two.
	requestTimeout = 20 * time.Second
	// responseTimeout is long, because a device writes to its flash while it reads.
	responseTimeout = 2 * time.Hour
	// requestBytesMax has room for the log that a hawkBit client sends with its feedback.
	requestBytesMax = 64 << 10
)

// serve returns when ctx has ended and all connections are closed.
func (u *Updater) serve(ctx context.Context) {
	if u.listener == nil {
		return
	}
	server := &fasthttp.Server{
		Handler: func(r *fasthttp.RequestCtx) { u.handle(ctx, r) }, Name: "sluice", NoDefaultDate: true,
		ReadTimeout: requestTimeout, WriteTimeout: responseTimeout, MaxRequestBodySize: requestBytesMax,
		DisablePreParseMultipartForm: true,
	}
	defer context.AfterFunc(ctx, u.Close)()
	var connections sync.WaitGroup
	defer connections.Wait()
	for slots := make(chan struct{}, connectionsMax); ; {
		conn, err := u.listener.Accept()
		if err != nil {
			if !wait.Sleep(ctx, tickEvery) {
				return
			}
			u.o.Logger.Warn("the firmware server cannot accept a connection", "error", err)
			continue
		}
		slots <- struct{}{}
		connections.Go(func() {
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			_ = server.ServeConn(conn) // it closes conn; a device repeats a request that fails
			<-slots
		})
	}
}

func (u *Updater) handle(ctx context.Context, r *fasthttp.RequestCtx) {
	switch p := strings.Split(strings.Trim(string(r.Path()), "/"), "/"); {
	case len(p) == 3 && "/"+p[0]+"/" == filesPath:
		u.serveFile(r, p[1], p[2])
	case len(p) < 4 || p[1] != "controller" || p[2] != "v1":
		r.Error("no such path: this server has only firmware downloads and hawkBit's DDI API\n", fasthttp.StatusNotFound)
	case len(p) == 8 && p[4] == "softwaremodules":
		u.serveFile(r, p[5], p[7])
	default:
		u.serveHawkbit(ctx, r, "/"+strings.Join(p[:4], "/"), p[3], p[4:])
	}
}

func unavailable(r *fasthttp.RequestCtx, reason string) {
	r.Error(reason+": try again later\n", fasthttp.StatusServiceUnavailable)
	r.Response.Header.Set("Retry-After", "30")
}

const notCached = "the gateway has not verified the artifact yet"

// serveFile takes the token as the permission, because small devices cannot authenticate a download.
func (u *Updater) serveFile(r *fasthttp.RequestCtx, token, name string) {
	j := u.active.Load().byToken[token]
	switch {
	case !r.IsGet() && !r.IsHead():
		r.Error("use GET\n", fasthttp.StatusMethodNotAllowed)
		return
	case j == nil || j.file != nil && j.file.File != name:
		r.Error("no such file: a URL is valid only until its installation ends\n", fasthttp.StatusNotFound)
		return
	case j.file == nil:
		unavailable(r, notCached)
		return
	}
	f, err := u.o.FS.Open(path(u.dir, j.file.Manifest))
	if err != nil {
		unavailable(r, "the gateway cannot read the artifact")
		return
	}
	size := j.file.Size
	first, last, partial := byteRange(string(r.Request.Header.Peek("Range")), size)
	if first > last {
		_ = f.Close()
		r.Error("the range is outside the file\n", fasthttp.StatusRequestedRangeNotSatisfiable)
		r.Response.Header.Set("Content-Range", fmt.Sprintf("bytes */%d", size))
		return
	}
	if partial {
		r.SetStatusCode(fasthttp.StatusPartialContent)
		r.Response.Header.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", first, last, size))
	}
	r.Response.Header.Set("Accept-Ranges", "bytes")
	r.Response.Header.Set("ETag", `"`+j.file.SHA256+`"`)
	r.SetContentType("application/octet-stream")
	r.SetBodyStream(struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, first, last-first+1), f}, int(last-first+1))
	u.served.Add(1)
	u.report(j, outcome{state: devicemsg.Delivered})
}

// byteRange returns the bytes to send. HTTP allows ignoring a header with several ranges, or one that does not parse.
func byteRange(header string, size int64) (first, last int64, partial bool) {
	text, ok := strings.CutPrefix(header, "bytes=")
	from, to, _ := strings.Cut(text, "-")
	a, errFrom := strconv.ParseUint(from, 10, 63)
	b, errTo := strconv.ParseUint(to, 10, 63)
	switch {
	case ok && from == "" && errTo == nil:
		return max(0, size-int64(b)), size - 1, true
	case ok && errFrom == nil && to == "":
		return int64(a), size - 1, true
	case ok && errFrom == nil && errTo == nil:
		return int64(a), min(int64(b), size-1), true
	}
	return 0, size - 1, false
}
