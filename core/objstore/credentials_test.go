package objstore

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"sluice/core/vfs"
)

// isolate hides the AWS variables and files of the user who runs the tests, and returns an empty home directory.
func isolate(t *testing.T) string {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	must(t, os.Mkdir(filepath.Join(home, ".aws"), 0o700))
	return home
}

func write(t *testing.T, dir, name, text string) string {
	must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	return filepath.Join(dir, name)
}

// roleServer imitates STS and the credential endpoints of containers and instances. Each access key is named after its
// source, and has expired already, so that every request needs a new one.
func roleServer(t *testing.T) (url string, issued *atomic.Int64) {
	issued = new(atomic.Int64)
	issue := func(w http.ResponseWriter, authorized bool, format, key string) {
		if !authorized {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		issued.Add(1)
		_, _ = fmt.Fprintf(w, format, key)
	}
	const asJSON = `{"Code":"Success","AccessKeyId":%q,"SecretAccessKey":"s","Token":"t",` +
		`"Expiration":"2020-01-01T00:00:00Z"}`
	const asXML = `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">` +
		`<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>%s</AccessKeyId>` +
		`<SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>` +
		`<Expiration>2020-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult>` +
		`</AssumeRoleWithWebIdentityResponse>`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/sts":
			issue(w, r.FormValue("WebIdentityToken") == "jwt" && r.FormValue("RoleArn") == "arn", asXML, "web")
		case "/container":
			issue(w, r.Header.Get("Authorization") == "jwt", asJSON, "container")
		case "/latest/api/token", "/latest/meta-data/iam/security-credentials/":
			_, _ = fmt.Fprint(w, "backup")
		case "/latest/meta-data/iam/security-credentials/backup":
			issue(w, r.Header.Get("X-aws-ec2-metadata-token") == "backup", asJSON, "instance")
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, issued
}

func TestCredentialSources(t *testing.T) {
	home := isolate(t)
	roles, issued := roleServer(t)
	var signature atomic.Value
	store := quirk(func(_ http.ResponseWriter, r *http.Request) bool {
		signature.Store(r.Header.Get("Authorization") + " token=" + r.Header.Get("X-Amz-Security-Token"))
		return false
	}).serve(t)
	token := write(t, home, "token", "jwt")
	write(t, home, ".aws/config", "[profile site]\nregion = eu-west-3\nendpoint_url = "+store+"\ns3 =\n  a = b\n")
	write(t, home, ".aws/credentials", "[site]\naws_access_key_id = profile\naws_secret_access_key = s\n"+
		"aws_session_token = t\n")
	for key, env := range map[string]map[string]string{
		"keys": {keyVariable: "keys", "AWS_SECRET_ACCESS_KEY": "s", "AWS_SESSION_TOKEN": "t", profileVariable: "site",
			instanceVariable: roles},
		"profile":   {profileVariable: "site", "AWS_REGION": "", "AWS_ENDPOINT_URL": ""},
		"web":       {identityVariable: token, "AWS_ROLE_ARN": "arn", "AWS_ENDPOINT_URL_STS": roles + "/sts"},
		"container": {containerVariable: roles + "/container", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": token},
		"instance":  {instanceVariable: roles},
	} {
		t.Run(key, func(t *testing.T) {
			t.Setenv("AWS_ENDPOINT_URL", store)
			t.Setenv("AWS_REGION", "eu-west-3")
			for name, value := range env {
				t.Setenv(name, value)
			}
			issued.Store(0)
			s, err := Open(vfs.OS, "s3://backups", os.Getenv)
			must(t, err)
			if got := s.backend.(*s3).client.EndpointURL().String(); got != store {
				t.Fatalf("the endpoint is %s, want %s", got, store)
			}
			names(t, s, "")
			names(t, s, "")
			for _, want := range []string{"Credential=" + key + "/", "/eu-west-3/s3/", " token=t"} {
				if got := signature.Load().(string); !strings.Contains(got, want) {
					t.Errorf("the request has %s, want %s", got, want)
				}
			}
			if static := key == "keys" || key == "profile"; static && issued.Load() != 0 || !static && issued.Load() < 2 {
				t.Errorf("%d temporary credentials were issued for two requests", issued.Load())
			}
		})
	}
}

func TestNoOtherCredentialSource(t *testing.T) {
	home := isolate(t)
	roles, _ := roleServer(t)
	store := quirk(func(http.ResponseWriter, *http.Request) bool {
		t.Error("the store got a request without credentials")
		return false
	}).serve(t)
	write(t, home, ".aws/credentials", "[default]\naws_access_key_id = a\naws_secret_access_key = s\n[empty]\n")
	write(t, home, ".aws/config", "[profile role]\nrole_arn = arn\nsource_profile = default\n")
	for want, env := range map[string]map[string]string{
		"no credentials":               {},
		"different credential sources": {profileVariable: "default", instanceVariable: roles},
		"returned no access key":       {profileVariable: "empty"},
		"variable AWS_PROFILE":         {profileVariable: "missing"},
		"role_arn":                     {profileVariable: "role"},
		"401 Unauthorized":             {containerVariable: roles + "/container"},
		"no such file":                 {identityVariable: home + "/missing", "AWS_ENDPOINT_URL_STS": roles + "/sts"},
	} {
		env["AWS_ENDPOINT_URL"], env["HOME"] = store, home
		s, err := Open(vfs.OS, "s3://backups", lookup(env))
		if err == nil {
			s.backend.(*s3).backoff = 0
			_, err = s.Get(t.Context(), "a")
		}
		if wantError(t, err, want); errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%v looks like a missing object", err)
		}
	}
}
