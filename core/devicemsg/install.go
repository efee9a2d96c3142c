package devicemsg

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Install makes a command install an artifact. The gateway downloads and verifies it, starts the installation in the
// way that the profile defines, and reports the outcome as the command's state.
type Install struct {
	Artifact string `json:"artifact"` // NAME@VERSION
	Profile  string `json:"profile"`
	// Target is the device's MQTT topic, for the profiles that need one. By default it is the command's device.
	Target string `json:"target,omitempty"`
	// Check installs nothing, and only asks the device for its version. The command succeeds if that is the artifact's.
	Check bool `json:"check,omitempty"`
}

// CanCheck reports whether the profile can ask a device for its version.
func (i Install) CanCheck() bool { return i.Profile == ProfileTasmota || i.Profile == ProfileShelly }

// The profiles of an [Install].
const (
	ProfileStandard    = "standard" // a command on the standard topic, with the artifact's URL as its payload
	ProfileTasmota     = "tasmota"
	ProfileShelly      = "shelly"
	ProfileZigbee2MQTT = "zigbee2mqtt"
	ProfileHawkbit     = "hawkbit"
	ProfileGateway     = "gateway" // the gateway's own program; the command's device is GatewayDevice
)

// GatewayDevice is the device of a command that updates the gateway itself.
const GatewayDevice = "$gateway"

// An installation may wait for a nightly uplink window, and a Zigbee device takes most of an hour for it.
const (
	installTTL     = 48 * time.Hour
	installTimeout = 2 * time.Hour
)

var firmwareProfiles = []string{ProfileStandard, ProfileTasmota, ProfileShelly, ProfileZigbee2MQTT, ProfileHawkbit}

func (c *Command) validateInstall() error {
	i := c.Install
	if i == nil {
		return nil
	}
	switch name, version, _ := strings.Cut(i.Artifact, "@"); {
	case len(c.Payload) > 0 || c.Topic != "" || c.ResponseTopic != "" || c.Reply != nil || c.ContentType != "":
		return errors.New("install: must not be set together with payload, content_type, topic, response_topic or reply")
	case name == "" || version == "":
		return fmt.Errorf("install.artifact: %.60q: must be NAME@VERSION", i.Artifact)
	case (i.Profile == ProfileGateway) != (c.Device == GatewayDevice):
		return fmt.Errorf("install.profile: the profile %s and the device %s must be used together", ProfileGateway,
			GatewayDevice)
	case i.Profile != ProfileGateway && !slices.Contains(firmwareProfiles, i.Profile):
		return fmt.Errorf("install.profile: %.60q: must be one of %s", i.Profile, strings.Join(firmwareProfiles, ", "))
	case i.Check && !i.CanCheck():
		return fmt.Errorf("install.check: the profile %s cannot ask a device for its version", i.Profile)
	case i.Profile == ProfileZigbee2MQTT && i.Target == "":
		return errors.New("install.target: must be the device's topic, such as zigbee2mqtt/lamp")
	}
	if err := checkText("install.artifact", i.Artifact); err != nil {
		return err
	}
	return checkTopic("install.target", i.Target)
}
