package cli

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"sluice/cmd/internal/conf"
)

// startingTimeout limits a request that only explains a failure.
const startingTimeout = 2 * time.Second

// startingNode explains a refused connection, or returns "". A node that takes long to start closes its Kafka port, but
// responds on its HTTP port. That is known only for a node on the default ports.
func startingNode(bootstrap []string) string {
	_, kafkaPort, _ := net.SplitHostPort(conf.DefaultBootstrap)
	_, httpPort, _ := net.SplitHostPort(defaultHTTP)
	for _, addr := range conf.TrimAddresses(bootstrap) {
		if host, port, _ := net.SplitHostPort(addr); port == kafkaPort {
			if text := notReady(net.JoinHostPort(host, httpPort)); text != "" {
				return text
			}
		}
	}
	return ""
}

// notReady returns why the node with an HTTP address is not ready, or "" if it is ready or does not respond.
func notReady(addr string) string {
	web := HTTPClient{Anonymous: true, Timeout: startingTimeout}
	web.web = newWebClient(&tls.Config{InsecureSkipVerify: true}) // sends no secret
	if reason, ok := errors.AsType[RejectedError](web.callNode(addr, http.MethodGet, "/readyz", nil, nil)); ok {
		return fmt.Sprintf("the node at %s is running, but not ready: %v", addr, reason)
	}
	return ""
}
