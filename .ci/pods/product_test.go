package pods

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
)

// awaitDashboard repeats a request until the response's status and body contain want. It logs in as admin unless the
// password is empty, and posts the body unless that is.
func (c *cluster) awaitDashboard(url, password, body, want string) {
	c.t.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	c.waitFor(want, url, func() ([]byte, error) {
		request, err := http.NewRequest(method, url, strings.NewReader(body))
		check(c.t, err)
		request.Header.Set("Content-Type", "application/json")
		if password != "" {
			request.SetBasicAuth("admin", password)
		}
		response, err := c.network.client().Do(request)
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(response.Body)
		return fmt.Appendf(nil, "%s %s", response.Status, text), errors.Join(err, response.Body.Close())
	})
}

// checkProduct checks what every way to install must give, once the reading 21.5 was sent: a dashboard that can be
// edited after a login, the readings topic and built-in alerts. kafka are the flags that reach the cluster.
func (c *cluster) checkProduct(dashboard, password string, kafka ...string) {
	c.t.Helper()
	url := "http://" + dashboard
	const view = `{"id": "first", "version": 0, "view": {"name": "First", "panels": []}}`
	c.awaitDashboard(url+"/api/v1/devices", password, "", "21.5")
	c.awaitDashboard(url+"/api/v1/views", "", view, "401 Unauthorized")
	c.awaitDashboard(url+"/api/v1/views", "admin", view, "401 Unauthorized")
	c.awaitDashboard(url+"/api/v1/views", password, view, "200 OK")
	c.awaitDashboard(url+"/metrics", password, "", "sluice_")

	got := c.command("", append([]string{"consume", "sluice.readings", "--from", "earliest", "-n", "1"}, kafka...)...)
	if !strings.Contains(got, `"value":21.5`) {
		c.t.Errorf("the readings topic has %q", got)
	}
	const report = `{"name": "depot", "id": "1", "next_report_seconds": 3600, "alarms": ["the disk is full"]}`
	c.command(report+"\n", append([]string{"produce", "sluice.gateways", "--key", "depot/1"}, kafka...)...)
	c.awaitDashboard(url+"/api/v1/alerts/list", password, "", "the disk is full")
}

// checkBackup runs a backup job beside a pod, with a new volume at a path. The backup must have the whole site.
func (c *cluster) checkBackup(pod string, job container, volume string) {
	c.t.Helper()
	job.Binds[volume] = c.t.TempDir()
	check(c.t, os.Chown(job.Binds[volume], job.UID, job.GID))
	run := c.container(pod, job, nil)
	<-run.done
	out := run.out.String()
	if run.err != nil || !strings.Contains(out, "complete, with ") || !strings.Contains(out, "of history") {
		c.t.Errorf("the backup ended with %v: %s%s", run.err, out, run.log.Bytes())
	}
}
