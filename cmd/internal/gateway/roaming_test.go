package gateway_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/admin"
	"sluice/core/devicemsg"
)

func TestOlderCommandNeverFollowsANewerOne(t *testing.T) {
	for name, roaming := range map[string]bool{"default": false, "commands.roaming": true} {
		t.Run(name, func(t *testing.T) {
			c := newCommandCore(t)
			gateways := map[string]*commandGateway{}
			for _, name := range []string{"depot", "yard"} {
				config := c.config()
				config.Name, config.Commands.Roaming = name, roaming
				gateways[name] = c.start(config)
			}
			visit := func(gateway string) *pahoDevice {
				van := gateways[gateway].connect("van", nil, "van/lock")
				c.follow("the van at "+gateway, func() bool {
					d, _ := c.presence.Device("van", time.Now())
					return d.Gateway == gateway && d.State == devicemsg.Online
				})
				return van
			}
			leave := func(van *pahoDevice) {
				van.Disconnect(1000)
				c.awaitDevice("van", devicemsg.Offline)
			}
			kafka, err := kgo.NewClient(kgo.SeedBrokers(c.broker)) // the long polls of c.kafka would delay its fetches
			c.must(err)
			defer kafka.Close()
			sender := admin.New(kafka, time.Minute)
			send := func(id string) *admin.FollowedCommand {
				payload, err := json.Marshal(id)
				c.must(err)
				f, err := sender.SendCommand(c.ctx,
					admin.NewCommand{ID: id, Device: "van", Topic: "van/lock", Payload: payload}, "test")
				c.must(err)
				return f
			}

			leave(visit("depot"))
			unlock := send("UNLOCK")
			c.await("UNLOCK", devicemsg.AtGateway, "")
			van := visit("yard")
			if got := send("LOCK").Warnings; len(got) != 1 || !strings.Contains(got[0], "older command UNLOCK") {
				t.Errorf("the warnings are %q", got)
			}
			van.receive("van/lock LOCK").Ack()
			c.await("LOCK", devicemsg.Delivered, "")
			c.must(unlock.Wait(c.ctx, nil))
			if unlock.State != "cancelled" || unlock.Reason != "superseded by the command LOCK" {
				t.Errorf("the older command ends as %+v", unlock.Command)
			}
			leave(van)

			leave(visit("depot"))
			if got := send("WAIT").Warnings; got != nil {
				t.Errorf("without waiting commands, the warnings are %q", got)
			}
			c.await("WAIT", devicemsg.AtGateway, "")
			visit("depot").receive("van/lock WAIT")
		})
	}
}
