//go:build e2e

package e2e

import (
	"encoding/json"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/topics"
	"sluice/core/artifact"
	"sluice/core/systopic"
)

// The gateway trusts no signing key, so it refuses the artifact.
var _ = job("watch a rollout stop", func(r *room) {
	m := artifact.Manifest{Name: "lamp", Version: "2.1", Kind: artifact.Firmware, File: "lamp.bin", Size: 1}
	m.SHA256 = strings.Repeat("a", 64)
	value, err := json.Marshal(m)
	if err == nil {
		err = topics.Create(r.ctx, kadm.NewClient(r.client), systopic.Artifacts)
	}
	if err == nil {
		err = r.client.ProduceSync(r.ctx, &kgo.Record{Topic: systopic.Artifacts, Key: []byte(m.Ref()), Value: value}).
			FirstErr()
	}
	if err != nil {
		r.t.Fatal(err)
	}
	l := &lamps{commands: map[string][]string{}}
	r.open("commands/rollouts")
	l.install(r, "yew-street", "street-light-91")
	l.install(r, "yew-street", "street-light-92")

	r.press("Start a rollout")
	r.sees("lamp@2.1")
	r.fill("Artifact", "lamp@2.1")
	r.pick("yew-street")
	r.audit("rollout-dialog")
	r.press("Continue")
	r.sees("lamp@2.1 will be installed on 2 devices.", "Stages of 1 + 1, beginning with street-light-91.")
	r.submit("Start for 2")
	r.sees("Stopped", "1 of 1 failed in stage 1", "street-light-92", "Not sent")
	r.audit("rollout")
	r.press("Abort")
	r.submit("Abort")
	r.sees("Aborted")
	r.open("commands/rollouts")
	r.sees("lamp@2.1", "0 of 2 succeeded")
	r.audit("rollouts")
})
