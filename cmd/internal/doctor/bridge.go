package doctor

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"

	"sluice/cmd/internal/machine"
	"sluice/internal/checklist"
)

// Bridge checks the bridge at a URL by its /healthz, which shows a dead bridge sooner than its missing reports do.
// hasRun reports whether the site is known to have had a bridge.
func Bridge(url string, hasRun func(context.Context) bool) Check {
	return Check{"bridge", func(ctx context.Context) []Finding {
		code, reason, err := askBridge(ctx, url)
		switch {
		case err != nil && !hasRun(ctx):
			return []Finding{warning("Start it with `sluice bridge`.",
				"no bridge has run yet, and none responds at %s", url)}
		case err != nil:
			return []Finding{problem(checklist.BridgeDown, url, "Start the bridge, and check its log if it exits.",
				"the bridge does not respond: %v", err).with(command("systemctl start sluice-bridge"))}
		case code == http.StatusServiceUnavailable:
			return []Finding{problem(checklist.BridgeFailing, url, "Check the bridge's log and /status.",
				"the bridge at %s fails its health check: %s", url, reason)}
		case code != http.StatusOK:
			return unseen("Check the bridge's address, and any proxy in front of it.",
				fmt.Sprintf("%s/healthz returns HTTP status %d", url, code))
		}
		return fine("the bridge at %s is healthy", url)
	}}
}

// askBridge sends and receives nothing secret, so it does not verify the certificate.
func askBridge(ctx context.Context, url string) (code int, reason string, err error) {
	ctx, cancel := context.WithTimeout(ctx, visitTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(url, "/")+"/healthz", nil)
	if err != nil {
		return 0, "", err
	}
	client := http.Client{Transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: machine.Dial,
	}}
	resp, err := client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(resp.Body, visitBytesMax))
	return resp.StatusCode, strings.ReplaceAll(strings.TrimSpace(string(text)), "\n", "; "), err
}
