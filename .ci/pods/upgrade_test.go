package pods

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// resources describes the kinds of objects in a group of the API.
func resources(groupVersion string, kinds ...string) any {
	var list []any
	for _, kind := range kinds {
		list = append(list, map[string]any{
			"name": strings.ToLower(kind) + "s", "namespaced": true, "kind": kind, "verbs": []string{"get"},
		})
	}
	return map[string]any{"kind": "APIResourceList", "groupVersion": groupVersion, "resources": list}
}

func apiGroup(name string) any {
	return map[string]any{"name": name, "versions": []any{map[string]any{"groupVersion": name + "/v1", "version": "v1"}}}
}

// kubernetes responds to the requests of helm that precede rendering a chart. It has the ConfigMaps and Secrets of the
// release that runs.
func kubernetes(t *testing.T, running ...object) (kubeconfig string) {
	t.Helper()
	answers := map[string]any{
		"/version": map[string]string{"major": "1", "minor": "36", "gitVersion": "v1.36.0"},
		"/api":     map[string]any{"kind": "APIVersions", "versions": []string{"v1"}},
		"/apis": map[string]any{"kind": "APIGroupList", "apiVersion": "v1",
			"groups": []any{apiGroup("apps"), apiGroup("policy")}},

		"/api/v1":         resources("v1", "ConfigMap", "Secret", "Service"),
		"/apis/apps/v1":   resources("apps/v1", "StatefulSet"),
		"/apis/policy/v1": resources("policy/v1", "PodDisruptionBudget"),
	}
	for _, o := range running {
		answers["/api/v1/namespaces/default/"+strings.ToLower(o.Kind)+"s/"+o.Metadata.Name] = map[string]any{
			"kind": o.Kind, "apiVersion": "v1", "metadata": map[string]string{"name": o.Metadata.Name}, "data": o.Data,
		}
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		answer, ok := answers[r.URL.Path]
		if !ok {
			w.WriteHeader(http.StatusNotFound)
			answer = map[string]any{
				"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": http.StatusNotFound,
			}
		}
		_ = json.NewEncoder(w).Encode(answer)
	}))
	t.Cleanup(server.Close)
	kubeconfig = filepath.Join(t.TempDir(), "kubeconfig")
	check(t, os.WriteFile(kubeconfig, fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: it, `+
		`contexts: [{name: it, context: {cluster: it, user: it}}], `+
		`clusters: [{name: it, cluster: {server: "%s"}}], users: [{name: it, user: {}}]}`, server.URL), 0o600))
	return kubeconfig
}

func configMap(name, file, text string) object {
	o := object{Kind: "ConfigMap", Data: map[string]string{file: text}}
	o.Metadata.Name = name
	return o
}

// The clients of a dashboard without a login have no credentials, so an upgrade adds one only on request.
func TestUpgradeKeepsTheLogin(t *testing.T) {
	installed := render(t)
	password := find(installed, "Secret", "sluice-admin").value(t, "password")
	if len(password) < 20 || password == find(render(t), "Secret", "sluice-admin").value(t, "password") {
		t.Errorf("the password %q is short, or the same in each installation", password)
	}
	open := []object{configMap("sluice-bridge", "bridge.yaml", "dashboard: {listen: ':8090'}")}
	for _, c := range []struct {
		running      []object
		values, want string
	}{
		{nil, "replicas=3", "no bridge"},
		{nil, "bridge.enabled=true", "new password"},
		{open, "bridge.enabled=true", "no login"},
		{open, "bridge.login=true", "new password"},
		{open, "bridge.loginSecret=mine", "other login"},
		{installed, "replicas=3", "same password"},
		{installed, "bridge.login=false", "no login"},
		{installed, "bridge.config.dashboard.login.users=/etc/sluice/secret/users.yaml", "other login"},
	} {
		objects := render(t, "--is-upgrade", "--dry-run=server", "--disable-openapi-validation",
			"--kubeconfig="+kubernetes(t, c.running...), c.values)
		config := find(objects, "ConfigMap", "sluice-bridge").value(t, "bridge.yaml")
		now := find(objects, "Secret", "sluice-admin").value(t, "password")
		got := "new password"
		switch {
		case config == "":
			got = "no bridge"
		case !strings.Contains(config, "login:"):
			got = "no login"
		case now == "":
			got = "other login"
		case now == password:
			got = "same password"
		}
		if got != c.want {
			t.Errorf("%d running objects and %s give %s, want %s", len(c.running), c.values, got, c.want)
		}
	}
}

// TestChangeToTLS: an upgrade in which the first node would wait for ever for the others is refused before it begins.
func TestChangeToTLS(t *testing.T) {
	helm := strings.Fields(os.Getenv("HELM"))
	if len(helm) == 0 {
		helm = []string{"helm"}
	}
	const plain, tls, optional = "{}", "tls: {node: {cert: a}}", "tls: {nodeOptional: true, node: {cert: a}}"
	for _, c := range []struct {
		before, values string
		refused        bool
	}{
		{plain, "replicas=3", false},
		{plain, "tls.secret=certificates", true},
		{plain, "tls.secret=certificates,config.tls.nodeOptional=true", false},
		{optional, "tls.secret=certificates", false},
		{tls, "tls.secret=certificates", false},
		{tls, "tls.secret=", true},
	} {
		run := exec.Command(helm[0], append(helm[1:], "template", "sluice", chartDir, "--dry-run=server",
			"--is-upgrade", "--disable-openapi-validation", "--set", c.values,
			"--kubeconfig", kubernetes(t, configMap("sluice", "core.yaml", c.before)))...)
		text, err := run.CombinedOutput()
		if refused := strings.Contains(string(text), "in two upgrades"); refused != c.refused || !refused && err != nil {
			t.Errorf("%s, and then %s: %v, %.2000s", c.before, c.values, err, text)
		}
	}
}
