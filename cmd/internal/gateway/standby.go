package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/valyala/fasthttp"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/exposition"
	"sluice/cmd/internal/proc"
	"sluice/edge"
)

const (
	// A standby serves only health checks and monitoring, whose requests are small, quick and few.
	standbyTimeout        = 2 * time.Second
	standbyBodyBytesMax   = 64 << 10
	standbyConnectionsMax = 256
)

// standBy follows the gateway's topic and its device list, until this server is elected or ctx ends.
func standBy(
	ctx context.Context, c Config, replica *edge.Replica, logger *slog.Logger, serving func(string),
) (elected bool, err error) {
	listen := c.listen()
	if listen == nil {
		listen = func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }
	}
	var listener net.Listener
	if err := proc.AfterPredecessor(ctx, logger, func() (err error) {
		listener, err = listen(c.HTTP.Listen)
		return err
	}); err != nil {
		return false, fmt.Errorf("http.listen: %w", err)
	}
	server := fasthttp.Server{
		Handler: func(r *fasthttp.RequestCtx) { serveStandby(r, &c, replica) },
		Logger:  slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		// An open connection would keep talking to the standby after this server has become active.
		DisableKeepalive: true, ReadTimeout: standbyTimeout, WriteTimeout: standbyTimeout,
		MaxRequestBodySize: standbyBodyBytesMax, Concurrency: standbyConnectionsMax,
	}
	following, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(listener) }) // until the listener is closed
	running.Go(func() { _ = newFleetCopy(c, logger).Run(following) })
	serving("standby, http http://" + listener.Addr().String())
	elected = replica.Await(ctx) == nil
	stop()
	_ = listener.Close()
	running.Wait()
	return elected, nil
}

func serveStandby(r *fasthttp.RequestCtx, c *Config, replica *edge.Replica) {
	status := replica.Status()
	var response any
	switch string(r.Path()) {
	case "/metrics":
		var written bytes.Buffer
		replica.WritePrometheus(&written)
		metrics.WriteProcessMetrics(&written)
		r.Success("text/plain; version=0.0.4; charset=utf-8", exposition.Text(written.Bytes()))
		return
	case "/healthz":
		response = map[string]string{"status": status.Role}
	case "/status":
		response = map[string]any{"replication": status, "gateway": fleet.Report{
			Name: c.Name, Version: c.Version, Time: time.Now(), Uptime: int64(time.Since(started).Seconds()),
			Alarms: status.Alarms, Disk: disk(c.DataDir),
			Servers: &fleet.Servers{Active: status.Active, Standbys: status.Standbys, FromStandby: true},
		}}
	default: // including /readyz
		r.SetStatusCode(fasthttp.StatusServiceUnavailable)
		r.Response.Header.Set("Retry-After", "1")
		response = map[string]string{
			"error": "this server is a standby of a replicated gateway", "active": status.Active,
			"hint": "use the active server, through a load balancer that checks /readyz",
		}
	}
	r.SetContentType("application/json")
	_ = json.NewEncoder(r).Encode(response) // into memory
}
