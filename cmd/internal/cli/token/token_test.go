package token

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/cmd/internal/cli/clitest"
)

// serveTokens adds delegation tokens to a fake cluster. A request to expire the token B gets the error code codeOfB.
func serveTokens(t *testing.T, codeOfB int16) *clitest.Kafka {
	t.Helper()
	kafka := clitest.ServeKafka(t)
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(t.Context(), kafka.Client)
	if err != nil {
		t.Fatal(err)
	}
	type detail = kmsg.DescribeDelegationTokenResponseTokenDetail
	issue := func(id, owner, requester string, issued int64) detail {
		return detail{
			TokenID: id, HMAC: []byte("secret" + id), IssueTimestamp: issued,
			PrincipalType: "User", PrincipalName: owner,
			TokenRequesterPrincipalType: "User", TokenRequesterPrincipalName: requester,
		}
	}
	tokens := []detail{
		issue("A", "bob", "bob", 3000), issue("B", "bob", "alice", 1000), issue("C", "alice", "root", 2000),
	}
	kafka.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
		kafka.KeepControl()
		response := request.ResponseKind()
		switch r := response.(type) {
		case *kmsg.ApiVersionsResponse:
			r.ApiKeys = slices.Concat(versions.ApiKeys, []kmsg.ApiVersionsResponseApiKey{
				{ApiKey: kmsg.ExpireDelegationToken.Int16(), MaxVersion: 2},
				{ApiKey: kmsg.DescribeDelegationToken.Int16(), MaxVersion: 3},
			})
		case *kmsg.DescribeDelegationTokenResponse:
			r.TokenDetails = tokens
		case *kmsg.ExpireDelegationTokenResponse:
			hmac := string(request.(*kmsg.ExpireDelegationTokenRequest).HMAC)
			if hmac == "secretB" {
				r.ErrorCode = codeOfB
			}
			if r.ErrorCode == 0 {
				tokens = slices.DeleteFunc(slices.Clone(tokens), func(d detail) bool { return string(d.HMAC) == hmac })
			}
		default:
			return nil, nil, false
		}
		return response, nil, true
	})
	return kafka
}

func TestListHasNoSecrets(t *testing.T) {
	kafka := serveTokens(t, 0)
	for _, format := range []string{"text", "json"} {
		out := kafka.Run(t, Command(), "list -o "+format, 0)
		clitest.Contains(t, out, "User:root", "1970-01-01T00:00:02Z")
		const inBase64 = "c2VjcmV0"
		if strings.Contains(out, "secret") || strings.Contains(out, inBase64) {
			t.Errorf("the list has an HMAC:\n%s", out)
		}
	}
}

func TestExpireLeavesTheOtherTokens(t *testing.T) {
	for selection, want := range map[string][]string{
		"C": {"B", "A"}, "--owner alice": {"A"}, "--owner User:bob": {"C"},
		"--owner ali": {"B", "C", "A"}, "--all": nil,
	} {
		kafka := serveTokens(t, 0)
		kafka.Run(t, Command(), "expire "+selection, 0)
		clitest.Rows(t, kafka.Run(t, Command(), "list", 0), want...)
	}
}

func TestExpireContinuesAfterAFailure(t *testing.T) {
	kafka := serveTokens(t, kerr.DelegationTokenOwnerMismatch.Code)
	clitest.Contains(t, kafka.Run(t, Command(), "expire X B C", 1),
		"X does not exist", "OWNER_MISMATCH", "expired token C")
	clitest.Rows(t, kafka.Run(t, Command(), "list", 0), "B", "A")
}

func TestTokenThatJustEndedIsNoFailure(t *testing.T) {
	serveTokens(t, kerr.DelegationTokenNotFound.Code).Run(t, Command(), "expire --all", 0)
}
