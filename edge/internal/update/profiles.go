package update

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"sluice/core/artifact"
	"sluice/core/devicemsg"
)

// profile is how one family of devices installs firmware. Its functions are pure, and each may be nil.
type profile struct {
	trigger func(j *job, url string) (*devicemsg.Command, error) // starts the installation
	query   func(j *job) *devicemsg.Command                      // makes the device report its version
	observe func(j *job, topic string, payload []byte) outcome
}

// outcome is what a message says about an installation. The zero value says nothing.
type outcome struct {
	state  devicemsg.State
	reason string
}

// profiles has no entry for hawkBit, whose clients poll.
var profiles = map[string]profile{
	devicemsg.ProfileStandard:    {trigger: standardTrigger},
	devicemsg.ProfileTasmota:     {tasmotaTrigger, tasmotaQuery, tasmotaObserve},
	devicemsg.ProfileShelly:      {shellyTrigger, shellyQuery, shellyObserve},
	devicemsg.ProfileZigbee2MQTT: {trigger: zigbeeTrigger, observe: zigbeeObserve},
}

type object = map[string]any

func encode(v object) []byte {
	text, _ := json.Marshal(v) // texts and numbers always encode
	return text
}

func message(topic string, v object) *devicemsg.Command {
	return &devicemsg.Command{Topic: topic, Payload: encode(v), ContentType: "application/json"}
}

func (j *job) target() string { return cmp.Or(j.Target, j.Device) }

func failed(detail string) outcome { return outcome{devicemsg.Failed, "the device reports: " + detail} }

// runs is the outcome for a device that reports a version. Except in a check, it may still be installing.
func (j *job) runs(version string) outcome {
	if artifact.SameVersion(version, j.version()) {
		return outcome{state: devicemsg.Succeeded}
	}
	if j.Check {
		return outcome{devicemsg.Failed, "the device runs version " + version}
	}
	return outcome{devicemsg.Delivered, "the device runs version " + version}
}

// standardTrigger is an ordinary command, so the queue takes the device's response.
func standardTrigger(j *job, url string) (*devicemsg.Command, error) {
	f := j.file
	return message("", object{
		"install": object{"name": f.Name, "version": f.Version, "url": url, "size": f.Size, "sha256": f.SHA256},
	}), nil
}

// tasmotaURLBytesMax is the longest OtaUrl. A device would ignore a longer one, and install from its previous URL.
const tasmotaURLBytesMax = 100

// tasmotaTopic takes the target as the device's Topic, or as its FullTopic if it contains %prefix%.
func tasmotaTopic(j *job, prefix, name string) string {
	if full := j.target(); strings.Contains(full, "%prefix%") {
		return strings.TrimSuffix(strings.Replace(full, "%prefix%", prefix, 1), "/") + "/" + name
	}
	return prefix + "/" + j.target() + "/" + name
}

func tasmotaTrigger(j *job, url string) (*devicemsg.Command, error) {
	if len(url) > tasmotaURLBytesMax {
		return nil, fmt.Errorf("the download URL has %d characters, and Tasmota accepts %d: "+
			"shorten updates.url or the artifact's file name", len(url), tasmotaURLBytesMax)
	}
	return &devicemsg.Command{
		Topic: tasmotaTopic(j, "cmnd", "Backlog"), Payload: []byte("OtaUrl " + url + "; Upgrade 1"),
	}, nil
}

func tasmotaQuery(j *job) *devicemsg.Command {
	return &devicemsg.Command{Topic: tasmotaTopic(j, "cmnd", "Status"), Payload: []byte("2")}
}

func tasmotaObserve(j *job, topic string, payload []byte) outcome {
	var m struct {
		Upgrade, Version string
		Info1, StatusFWR struct{ Version string }
	}
	restarted := topic == tasmotaTopic(j, "tele", "INFO1")
	if !restarted && !strings.HasPrefix(topic, tasmotaTopic(j, "stat", "")) || json.Unmarshal(payload, &m) != nil {
		return outcome{}
	}
	version := cmp.Or(m.StatusFWR.Version, m.Info1.Version, m.Version) // such as 14.1.0(release-tasmota)
	number, variant, _ := strings.Cut(version, "(")
	switch {
	case strings.HasPrefix(m.Upgrade, "Failed"):
		return failed(m.Upgrade)
	case m.Upgrade != "":
		return outcome{state: devicemsg.Delivered}
	case version == "":
		return outcome{}
	case artifact.SameVersion(version, j.version()),
		strings.Contains(variant, "minimal"), strings.Contains(variant, "safeboot"):
		return j.runs(version) // a device passes through these variants on its way
	case restarted && !artifact.SameVersion(number, j.version()):
		return outcome{devicemsg.Failed, "the device restarted with version " + version}
	}
	return j.runs(number)
}

// The ids of the two RPC requests to a Shelly.
const shellyUpdateID, shellyInfoID = 1, 2

// shellyCall makes the device respond on SRC/rpc. That topic is below its own prefix, where it may publish.
func shellyCall(j *job, id int, method string, params object) *devicemsg.Command {
	return message(j.target()+"/rpc", object{"id": id, "src": j.target() + "/sluice", "method": method, "params": params})
}

func shellyTrigger(j *job, url string) (*devicemsg.Command, error) {
	return shellyCall(j, shellyUpdateID, "Shelly.Update", object{"url": url}), nil
}

func shellyQuery(j *job) *devicemsg.Command {
	return shellyCall(j, shellyInfoID, "Shelly.GetDeviceInfo", object{})
}

func shellyObserve(j *job, topic string, payload []byte) outcome {
	var m struct {
		ID     int
		Error  *struct{ Message string }
		Result struct{ Ver string }
		Params struct{ Events []struct{ Event, Msg string } }
	}
	if topic != j.target()+"/sluice/rpc" && topic != j.target()+"/events/rpc" || json.Unmarshal(payload, &m) != nil {
		return outcome{}
	}
	for _, e := range m.Params.Events {
		if e.Event == "ota_error" {
			return failed(cmp.Or(e.Msg, e.Event))
		}
	}
	switch {
	case m.ID == shellyUpdateID && m.Error != nil:
		return failed(m.Error.Message)
	case m.ID == shellyUpdateID:
		return outcome{state: devicemsg.Delivered}
	case m.ID == shellyInfoID && m.Result.Ver != "":
		return j.runs(m.Result.Ver)
	}
	return outcome{}
}

// zigbeeNames splits a device's topic. Both parts may have several levels, so the base topic is taken to end with the
// first level that starts with zigbee2mqtt, or else to be the first level.
func zigbeeNames(j *job) (base, name string) {
	levels := strings.Split(j.Target, "/")
	if len(levels) == 1 {
		return "zigbee2mqtt", j.Target
	}
	isBase := func(level string) bool { return strings.HasPrefix(level, "zigbee2mqtt") }
	end := max(0, slices.IndexFunc(levels[:len(levels)-1], isBase)) + 1
	return strings.Join(levels[:end], "/"), strings.Join(levels[end:], "/")
}

func zigbeeTrigger(j *job, url string) (*devicemsg.Command, error) {
	base, name := zigbeeNames(j)
	return message(base+"/bridge/request/device/ota_update/update",
		object{"id": name, "url": url, "transaction": j.ID}), nil
}

// zigbeeObserve accepts either the file version in decimal or the build id as the artifact's version.
func zigbeeObserve(j *job, topic string, payload []byte) outcome {
	var m struct {
		Status, Error, Transaction string
		Data                       struct {
			To struct {
				File  int64  `json:"file_version"`
				Build string `json:"software_build_id"`
			}
		}
		Update struct {
			Installed int64 `json:"installed_version"`
		}
	}
	base, name := zigbeeNames(j)
	state := topic == base+"/"+name // it also arrives if the gateway was down for the response
	if !state && topic != base+"/bridge/response/device/ota_update/update" || json.Unmarshal(payload, &m) != nil {
		return outcome{}
	}
	switch to := m.Data.To; {
	case state && m.Update.Installed > 0:
		return j.runs(strconv.FormatInt(m.Update.Installed, 10))
	case state || m.Transaction != j.ID:
		return outcome{}
	case m.Status != "ok":
		return failed(m.Error)
	case !artifact.SameVersion(to.Build, j.version()) && strconv.FormatInt(to.File, 10) != j.version():
		return failed(fmt.Sprintf("file version %d, build %q", to.File, to.Build))
	}
	return outcome{state: devicemsg.Succeeded}
}
