package update

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"hash/crc32"
	"net/url"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"sluice/core/devicemsg"
	"sluice/edge/device"
)

// hawkbitSleep is the poll interval that clients are given. It is below the default presence.httpTimeout.
const hawkbitSleep = "00:01:00"

// action returns the job's id for hawkBit's clients, which store it in a positive 32-bit integer.
func (j *job) action() string { return strconv.Itoa(int(crc32.ChecksumIEEE([]byte(j.Token))>>2) + 1) }

// serveHawkbit serves the Direct Device Integration API. base is /TENANT/controller/v1/ID, and rest what follows it.
func (u *Updater) serveHawkbit(ctx context.Context, r *fasthttp.RequestCtx, base, id string, rest []string) {
	token, _ := strings.CutPrefix(string(r.Request.Header.Peek("Authorization")), "TargetToken ")
	name, err := u.o.Login(ctx, id, token, r.RemoteAddr().String())
	if errors.Is(err, device.ErrBusy) {
		unavailable(r, err.Error())
		return
	} else if err != nil {
		r.Error("use the device's name as the controller id, and its password as the target token\n",
			fasthttp.StatusUnauthorized)
		return
	}
	j := u.active.Load().byDevice[name]
	if j != nil && (j.Profile != devicemsg.ProfileHawkbit || j.file == nil && !j.Started) {
		j = nil
	}
	base = u.url + (&url.URL{Path: base}).EscapedPath()
	switch {
	case len(rest) == 1 && rest[0] == "configData": // attributes are not requested, and not stored
	case len(rest) == 0:
		links := object{}
		if j != nil {
			links["deploymentBase"] = object{"href": base + "/deploymentBase/" + j.action()}
		}
		respond(r, object{"config": object{"polling": object{"sleep": hawkbitSleep}}, "_links": links})
	case len(rest) < 2 || rest[0] != "deploymentBase" || j == nil || rest[1] != j.action():
		r.Error("no such action: it has ended, or belongs to another device\n", fasthttp.StatusNotFound)
	case len(rest) == 3 && rest[2] == "feedback" && r.IsPost():
		u.takeFeedback(ctx, r, j)
	case j.file == nil:
		unavailable(r, notCached)
	case !u.installs.Begin(ctx, j.ID):
		unavailable(r, "the gateway cannot start the installation now")
	default:
		respond(r, deployment(j, base))
	}
}

func respond(r *fasthttp.RequestCtx, body object) {
	r.SetContentType("application/hal+json")
	r.SetBody(encode(body))
}

// deployment has the one part that Zephyr accepts, and the path below the controller that it requires.
func deployment(j *job, base string) object {
	f := j.file
	link := object{"href": base + "/softwaremodules/" + j.Token + "/artifacts/" + f.File}
	return object{"id": j.action(), "deployment": object{
		"download": "forced", "update": "forced",
		"chunks": []object{{"part": "bApp", "name": f.Name, "version": f.Version, "artifacts": []object{{
			"filename": f.File, "size": f.Size, "hashes": object{"sha1": f.sha1, "md5": f.md5, "sha256": f.SHA256},
			"_links": object{"download-http": link},
		}}}},
	}}
}

func (u *Updater) takeFeedback(ctx context.Context, r *fasthttp.RequestCtx, j *job) {
	var m struct {
		Status struct {
			Execution string
			Result    struct{ Finished string }
			Details   []string
		}
	}
	if json.Unmarshal(r.PostBody(), &m) != nil || m.Status.Execution == "" {
		r.Error("feedback must be a JSON object with status.execution\n", fasthttp.StatusBadRequest)
		return
	}
	switch s := m.Status; {
	case s.Execution != "closed":
		return
	case s.Result.Finished == "failure":
		u.report(j, failed(cmp.Or(strings.Join(s.Details, "; "), "failure")))
	default:
		u.report(j, outcome{state: devicemsg.Succeeded})
	}
	if u.o.Queue.Sync(ctx) != nil {
		unavailable(r, "the gateway cannot store the result")
	}
}
