// Package token implements `sluice token`, which lists and expires delegation tokens. It never prints an HMAC.
package token

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/cmd/internal/cli"
	"sluice/core/hint"
)

// Command returns `sluice token`.
func Command() *cobra.Command {
	c := cli.Parent("token", "List and expire Kafka delegation tokens", listCommand(), expireCommand())
	c.Long = "List and expire the delegation tokens that Kafka clients create.\n" +
		"For the tokens with which gateways join, see `sluice gateways token`; for those with which devices enrol, " +
		"`sluice edge device enrol`.\nAPI tokens are created on the dashboard."
	return c
}

// visibility is in the help of both commands, because the cluster omits the other tokens without an error.
const visibility = "A super user sees all tokens. Other users see those that they own, requested or may renew,\n" +
	"and those that an ACL lets them describe."

type token struct {
	ID         string    `json:"id"`
	Owner      string    `json:"owner"`
	Requester  string    `json:"requester"`
	Renewers   []string  `json:"renewers"`
	Issued     time.Time `json:"issued"`
	Expires    time.Time `json:"expires"`
	ExpiresMax time.Time `json:"expires_max"`

	hmac []byte
}

// describe returns the tokens that user owns or requested, the oldest first. An empty user selects all.
func describe(ctx context.Context, adm *kadm.Client, user string) ([]token, error) {
	all, err := adm.DescribeDelegationTokens(ctx)
	if errors.Is(err, kerr.DelegationTokenRequestNotAllowed) {
		return nil, hint.With(errors.New("list delegation tokens: the client has not authenticated"),
			"connect with a password or a client certificate; a delegation token is not enough")
	} else if err != nil {
		return nil, fmt.Errorf("list delegation tokens: %w", err)
	}
	text := func(p kadm.Principal) string { return p.Type + ":" + p.Name }
	principal := "User:" + strings.TrimPrefix(user, "User:")
	out := []token{}
	for _, d := range all {
		t := token{
			ID: d.TokenID, Owner: text(d.Owner), Requester: text(d.TokenRequesterPrincipal), Renewers: []string{},
			Issued: d.IssueTimestamp.UTC(), Expires: d.ExpiryTimestamp.UTC(), ExpiresMax: d.MaxTimestamp.UTC(),
			hmac: d.HMAC,
		}
		for _, renewer := range d.Renewers {
			t.Renewers = append(t.Renewers, text(renewer))
		}
		if user == "" || t.Owner == principal || t.Requester == principal {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b token) int { return cmp.Or(a.Issued.Compare(b.Issued), cmp.Compare(a.ID, b.ID)) })
	return out, nil
}
