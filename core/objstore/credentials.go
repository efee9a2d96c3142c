package objstore

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	keyVariable       = "AWS_ACCESS_KEY_ID"
	profileVariable   = "AWS_PROFILE"
	identityVariable  = "AWS_WEB_IDENTITY_TOKEN_FILE"
	containerVariable = "AWS_CONTAINER_CREDENTIALS_FULL_URI"
	taskVariable      = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
	instanceVariable  = "AWS_EC2_METADATA_SERVICE_ENDPOINT"
	// credentialsTimeout limits a request for temporary credentials.
	credentialsTimeout = 30 * time.Second
)

// credentialSource is a source of credentials, and the environment variable that selects it.
type credentialSource struct {
	variable string
	provider func(c *config, t *http.Transport) (credentials.Provider, error)
}

var credentialSources = []credentialSource{
	{keyVariable, accessKey},
	{profileVariable, profile},
	{identityVariable, webIdentity},
	{containerVariable, containerRole},
	{taskVariable, containerRole},
	{instanceVariable, instanceRole},
}

// credentialSource returns the one source that is configured. There is no default and no fallback: a chain would query
// a metadata address unasked, and could write a backup under an unintended identity.
func (c *config) credentialSource() (credentialSource, error) {
	if c.env(keyVariable) != "" || c.env("AWS_SECRET_ACCESS_KEY") != "" {
		return credentialSources[0], nil // keys override the variables that a platform injects into every container
	}
	var found credentialSource
	for _, s := range credentialSources {
		if c.env(s.variable) == "" {
			continue
		}
		if found.variable != "" {
			return found, fmt.Errorf("s3://: the environment variables %s and %s select different credential sources: "+
				"unset one of them",
				found.variable, s.variable)
		}
		found = s
	}
	if found.variable == "" {
		return found, errors.New("s3://: no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or " +
			"configure a profile or role as docs/operate/object-storage.md describes")
	}
	return found, nil
}

func (s credentialSource) open(c *config, t *http.Transport) (*credentials.Credentials, error) {
	p, err := s.provider(c, t)
	if err != nil {
		return nil, err
	}
	return credentials.New(checkedProvider{p, s.variable, &http.Client{Transport: t, Timeout: credentialsTimeout}}), nil
}

func accessKey(c *config, _ *http.Transport) (credentials.Provider, error) {
	v := credentials.Value{AccessKeyID: c.env(keyVariable), SecretAccessKey: c.env("AWS_SECRET_ACCESS_KEY"),
		SessionToken: c.env("AWS_SESSION_TOKEN"), SignerType: credentials.SignatureV4}
	if v.AccessKeyID == "" || v.SecretAccessKey == "" {
		return nil, errors.New("s3://: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY must be set in the environment")
	}
	return &credentials.Static{Value: v}, nil
}

// profile finds its files through the environment of the process.
func profile(c *config, _ *http.Transport) (credentials.Provider, error) {
	command, err := c.credentialProcess()
	if err != nil || command != nil {
		return &process{command: command}, err
	}
	return &credentials.FileAWSCredentials{Profile: c.env(profileVariable)}, nil
}

func webIdentity(c *config, _ *http.Transport) (credentials.Provider, error) {
	endpoint, err := parseEndpoint("AWS_ENDPOINT_URL_STS",
		cmp.Or(c.env("AWS_ENDPOINT_URL_STS"), c.env("AWS_ENDPOINT_URL"), c.awsURL("sts")))
	if err != nil {
		return nil, err
	}
	file := c.env(identityVariable)
	return &credentials.STSWebIdentity{STSEndpoint: endpoint.String(), RoleARN: c.env("AWS_ROLE_ARN"),
		GetWebIDTokenExpiry: func() (*credentials.WebIdentityToken, error) {
			token, err := os.ReadFile(file) // each time, because the platform rotates it
			return &credentials.WebIdentityToken{Token: strings.TrimSpace(string(token))}, err
		}}, nil
}

// containerRole takes its authorization token from the environment of the process.
func containerRole(c *config, t *http.Transport) (credentials.Provider, error) {
	p, err := role(containerVariable,
		cmp.Or(c.env(containerVariable), credentials.DefaultECSRoleEndpoint+c.env(taskVariable)), t)
	if err != nil {
		return nil, err
	}
	p.Container.CredentialsFullURI = p.Endpoint
	return p, nil
}

func instanceRole(c *config, t *http.Transport) (credentials.Provider, error) {
	return role(instanceVariable, strings.TrimSuffix(c.env(instanceVariable), "/"), t)
}

// role returns a provider with an explicit endpoint, which keeps the client from its default addresses. The endpoint is
// local to the host, so a proxy would return the wrong role, or see the right one's secret.
func role(variable, endpoint string, t *http.Transport) (*credentials.IAM, error) {
	if _, err := parseEndpoint(variable, endpoint); err != nil {
		return nil, err
	}
	direct := t.Clone()
	direct.Proxy = nil
	client := &http.Client{Transport: direct, Timeout: credentialsTimeout}
	return &credentials.IAM{Endpoint: endpoint, Client: client}, nil
}

// checkedProvider names the source in errors, and rejects empty credentials, with which the client would send anonymous
// requests.
type checkedProvider struct {
	credentials.Provider
	variable string
	client   *http.Client // in place of the S3 client's, whose transport is for the store only
}

func (p checkedProvider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	v, err := p.Provider.RetrieveWithCredContext(&credentials.CredContext{Client: p.client, Context: cc.Context})
	if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		err = errors.New("the credential source returned no access key")
	}
	if err == nil {
		return v, nil
	}
	// The cause is not wrapped: a missing credentials file must not look like a missing object.
	failure := errors.New("get S3 credentials using the environment variable " + p.variable +
		": " + err.Error())
	if _, local := errors.AsType[*os.PathError](err); local || p.variable == profileVariable {
		return v, permanentError{failure}
	}
	return v, failure
}
