package pods

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// endpoint is what a ServiceMonitor has collected.
type endpoint struct {
	Port        string
	BasicAuth   struct{ Password struct{ Name string } } `yaml:"basicAuth"`
	Relabelings []struct {
		SourceLabels []string `yaml:"sourceLabels"`
		TargetLabel  string   `yaml:"targetLabel"`
		Replacement  string
	}
}

// labels returns those that the metrics of a service get. Prometheus' operator names the job after the service, and then heeds the relabelings.
func (e endpoint) labels(service object) map[string]string {
	found := map[string]string{"job": service.Metadata.Name}
	for name, value := range service.Metadata.Labels {
		found["__meta_kubernetes_service_label_"+regexp.MustCompile(`\W`).ReplaceAllString(name, "_")] = value
	}
	for _, r := range e.Relabelings {
		var values []string
		for _, name := range r.SourceLabels {
			values = append(values, found[name])
		}
		found[r.TargetLabel] = strings.ReplaceAll(r.Replacement, "$1", strings.Join(values, ";"))
	}
	return found
}

// TestMonitor: the metrics have the jobs that the alerts ask for, whatever the release is called, and the label that tells clusters apart.
func TestMonitor(t *testing.T) {
	objects := render(t, withClients)
	at := slices.IndexFunc(objects, func(o object) bool { return o.Kind == "ServiceMonitor" })
	var jobs []string
	for _, o := range objects {
		for _, e := range objects[at].Spec.Endpoints {
			if o.Kind != "Service" || !slices.ContainsFunc(o.Spec.Ports, func(p struct{ Name string }) bool { return p.Name == e.Port }) {
				continue
			}
			if (e.BasicAuth.Password.Name == "sluice-admin") != (o.Metadata.Name == "sluice-bridge") {
				t.Errorf("%s is scraped with the Secret %q", o.Metadata.Name, e.BasicAuth.Password.Name)
			}
			labels := e.labels(o)
			if jobs = append(jobs, labels["job"]); labels["cluster"] != "default/sluice" {
				t.Errorf("the metrics of %s are of the cluster %q", o.Metadata.Name, labels["cluster"])
			}
		}
	}
	alerts, err := os.ReadFile("../../deploy/prometheus/alerts.yml")
	check(t, err)
	slices.Sort(jobs)
	if want := []string{"sluice-bridge", "sluice-connect", "sluice-core", "sluice-gateway"}; !slices.Equal(jobs, want) {
		t.Errorf("the jobs are %q, want %q", jobs, want)
	}
	for _, m := range regexp.MustCompile(`job="([^"]*)"`).FindAllStringSubmatch(string(alerts), -1) {
		if !slices.Contains(jobs, m[1]) {
			t.Errorf("an alert uses the job %q, which is not among %q", m[1], jobs)
		}
	}
	if got := objects[at].Metadata.Labels["release"]; got != "monitoring" {
		t.Errorf("the ServiceMonitor has the label release=%q", got)
	}
}
