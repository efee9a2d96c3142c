package objstore

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7"
	"gopkg.in/ini.v1"
)

// idleConnsMax keeps the connections of parallel transfers open between requests.
const idleConnsMax = 16

// config is the configuration of an S3 store: the environment, and the profile if AWS_PROFILE is the credential source.
type config struct {
	env     func(string) string
	profile map[string]string // its section of the AWS config file
}

// openS3 parses BUCKET/PREFIX and reads the standard AWS environment variables.
func openS3(location string, env func(string) string) (*s3, error) {
	bucket, prefix, _ := strings.Cut(location, "/")
	s := &s3{bucket: bucket, backoff: firstBackoff, attempts: attemptsMax}
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		s.prefix = prefix + "/"
	}
	switch style := env("AWS_S3_ADDRESSING_STYLE"); style {
	case "", "auto":
		s.autoStyle = true
	case "virtual":
		s.virtual.Store(true)
	case "path":
	default:
		return nil, fmt.Errorf("AWS_S3_ADDRESSING_STYLE: %q: must be auto, path or virtual", style)
	}
	t, err := (&config{env: env}).transport(bucket)
	if err != nil {
		return nil, err
	}
	if net.ParseIP(t.endpoint.Hostname()) != nil {
		s.autoStyle = false // BUCKET.ADDRESS is no host name, and its failed lookup would hide the store's response
	}
	s.client, err = minio.NewCore(t.endpoint.Host, &minio.Options{
		Creds: t.credentials, Secure: t.endpoint.Scheme == "https", Region: t.region, Transport: t, MaxRetries: 1,
		BucketLookupViaURL: func(url.URL, string) minio.BucketLookupType {
			if s.virtual.Load() {
				return minio.BucketLookupDNS
			}
			return minio.BucketLookupPath
		},
	})
	if err != nil {
		return nil, fmt.Errorf("AWS_ENDPOINT_URL: %q: %w", t.endpoint.Redacted(), err)
	}
	return s, nil
}

func (c *config) transport(bucket string) (*transport, error) {
	source, err := c.credentialSource()
	if err == nil && source.variable == profileVariable {
		err = c.loadProfile()
	}
	if err != nil {
		return nil, err
	}
	t := &transport{bucket: bucket, region: c.region()}
	t.endpoint, err = parseEndpoint("AWS_ENDPOINT_URL",
		cmp.Or(c.env("AWS_ENDPOINT_URL_S3"), c.env("AWS_ENDPOINT_URL"), c.profile["endpoint_url"], c.awsURL("s3")))
	if err != nil {
		return nil, err
	}
	if t.base, err = c.httpTransport(); err != nil {
		return nil, err
	}
	t.credentials, err = source.open(c, t.base)
	return t, err
}

func (c *config) region() string {
	return cmp.Or(c.env("AWS_REGION"), c.env("AWS_DEFAULT_REGION"), c.profile["region"], "us-east-1")
}

// awsURL returns the regional endpoint of an AWS service.
func (c *config) awsURL(service string) string {
	endpoint := "https://" + service + "." + c.region() + ".amazonaws.com"
	if strings.HasPrefix(c.region(), "cn-") {
		endpoint += ".cn"
	}
	return endpoint
}

func parseEndpoint(variable, text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" {
		return nil, fmt.Errorf("%s: %q: must be http://HOST:PORT or https://HOST:PORT", variable, text)
	}
	return u, nil
}

// httpTransport returns a transport that trusts the CAs of AWS_CA_BUNDLE in place of the system's, if that is set.
func (c *config) httpTransport() (*http.Transport, error) {
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.DisableCompression, t.MaxIdleConnsPerHost = true, idleConnsMax
	file := cmp.Or(c.env("AWS_CA_BUNDLE"), c.profile["ca_bundle"])
	if file == "" {
		return t, nil
	}
	pem, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
	}
	t.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("AWS_CA_BUNDLE: %s contains no certificate: use a PEM file", file)
	}
	return t, nil
}

// loadProfile reads the settings of the profile. The client reads only its credentials.
func (c *config) loadProfile() error {
	name := c.env(profileVariable)
	var err error
	if c.profile, err = c.configSection(ini.LoadOptions{}); err != nil {
		return err
	}
	if c.profile["role_arn"] != "" {
		return fmt.Errorf("%s: role_arn in profile %q is not supported: use a profile with credential_process",
			profileVariable, name)
	}
	return nil
}

// configSection returns the profile's section of the AWS config file.
func (c *config) configSection(o ini.LoadOptions) (map[string]string, error) {
	name := c.env(profileVariable)
	sections, err := c.loadINI("AWS_CONFIG_FILE", "config", o)
	if err != nil {
		return nil, err
	}
	keys := sections.Section("profile " + name).KeysHash()
	if len(keys) == 0 && name == "default" {
		keys = sections.Section(name).KeysHash()
	}
	return keys, nil
}

// loadINI reads the file that a variable names, or else one in ~/.aws. A missing file is empty.
func (c *config) loadINI(variable, base string, o ini.LoadOptions) (*ini.File, error) {
	file := cmp.Or(c.env(variable), filepath.Join(c.env("HOME"), ".aws", base))
	o.Loose, o.AllowNestedValues = true, true
	sections, err := ini.LoadSources(o, file)
	if err != nil { // the parser's message quotes the line, which may hold a secret
		return nil, fmt.Errorf("%s: cannot read %s: check its permissions and its syntax", profileVariable, file)
	}
	return sections, nil
}
