// Package registry builds the schema registry client of the commands from their connection flags.
package registry

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/sr"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/machine"
	"sluice/core/hint"
)

// defaultPort is Confluent's, and the one that `sluice init` configures.
const defaultPort = "8081"

// AddFlag defines --registry.
func AddFlag(c *cobra.Command) { cli.AddRegistryFlag(c) }

// NewClient returns a client with the TLS settings, credentials and timeout of conn. It does not connect.
func NewClient(c *cobra.Command, conn *cli.Connection) (*sr.Client, error) {
	config, authorization, err := conn.HTTPCredentials(c)
	if err != nil {
		return nil, err
	}
	given, err := c.Flags().GetStringSlice("registry")
	if err != nil {
		return nil, err
	}
	given = conf.TrimAddresses(given)
	urls, err := registryURLs(c, given, conn.Bootstrap, config != nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: config, DialContext: machine.Dial}
	web := &http.Client{Timeout: conn.Timeout, Transport: transport}
	if len(given) == 0 {
		web.Transport = &sameCluster{next: web.Transport, clusterID: func() (string, error) { return clusterID(c, *conn) }}
	}
	return sr.NewClient(sr.URLs(urls...), sr.HTTPClient(web), sr.UserAgent("sluice-cli"),
		sr.PreReq(func(req *http.Request) error {
			req.Header.Set("Confluent-Accept-Unknown-Properties", "true") // responses then have GUIDs
			if authorization != "" {
				req.Header.Set("Authorization", authorization)
			}
			return nil
		}))
}

// clusterID takes a copy of the connection, because the command may be using its own.
func clusterID(c *cobra.Command, conn cli.Connection) (id string, err error) {
	err = conn.WithAdmin(c, func(ctx context.Context, admin *kadm.Client) error {
		metadata, err := admin.BrokerMetadata(ctx)
		id = metadata.Cluster
		return err
	})
	return id, err
}

func registryURLs(c *cobra.Command, urls, bootstrap []string, secure bool) ([]string, error) {
	if len(urls) == 0 {
		for _, addr := range conf.TrimAddresses(bootstrap) {
			if err := conf.CheckAddress("--bootstrap", addr); err != nil {
				return nil, cli.Usage(c, err)
			}
			host, _, _ := net.SplitHostPort(addr)
			urls = append(urls, net.JoinHostPort(host, defaultPort))
		}
	}
	scheme := "http://"
	if secure {
		scheme = "https://"
	}
	for i, text := range urls {
		if !strings.Contains(text, "://") {
			text = scheme + text
		}
		if u, err := url.Parse(text); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return nil, cli.Usagef(c, "invalid --registry %q: use a URL such as http://127.0.0.1:8081", urls[i])
		}
		urls[i] = strings.TrimSuffix(text, "/")
	}
	return urls, nil
}

// Explain rewords an error of the client for a person, and adds the fix.
func Explain(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		if hint.Of(failed.Err) != "" {
			return failed.Err
		}
		return hint.With(fmt.Errorf("connect to the schema registry: %s: %w", failed.URL, failed.Err),
			unavailableHint+"; an https URL may need --tls-ca")
	}
	rejected, ok := errors.AsType[*sr.ResponseError](err)
	switch {
	case !ok:
		return err
	case rejected.StatusCode == http.StatusUnauthorized:
		return hint.With(errors.New("authentication failed: the schema registry requires valid credentials"),
			"use --sasl-user and --sasl-password-file, --tls-cert and --tls-key, or --sasl-token-file")
	case rejected.ErrorCode == 0:
		return hint.With(fmt.Errorf("%s: HTTP status %d: %.200s", rejected.URL, rejected.StatusCode,
			strings.TrimSpace(string(rejected.Raw))), "check that --registry is the URL of a schema registry")
	}
	return err
}
