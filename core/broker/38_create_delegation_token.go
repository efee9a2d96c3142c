package broker

import (
	"context"
	"crypto/rand"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// CreateDelegationToken (38), versions 0 to 3 (KIP-48, KIP-373): see tokens.go. From version 3 on somebody else may be the owner, for whom the sender needs the operation
// CREATE_TOKENS. A member of a role needs it for its own tokens too, because no role's program uses tokens.
func init() { register(38, 0, 3, nil, (*Broker).handleCreateToken) }

// requesterTokensMax keeps one user from taking all tokens of the cluster. A job needs one, and it lasts a day.
// Limit: Delegation tokens that one user has requested.
const requesterTokensMax = 10_000

func (b *Broker) handleCreateToken(_ context.Context, r *kafka.Request) kafka.Reply {
	t, refused := b.newToken(r, r.Body.(*kmsg.CreateDelegationTokenRequest))
	return func(ctx context.Context) kafka.Response {
		resp := kmsg.NewPtrCreateDelegationTokenResponse()
		resp.PrincipalType, resp.PrincipalName = principalParts(t.Owner)
		resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = principalParts(t.Requester)
		if refused == nil {
			refused = b.alterTokens(ctx, &meta.AlterTokens{Put: []meta.Token{t}})
		}
		if refused != nil {
			resp.ErrorCode = refused.Code
			return resp
		}
		b.recordToken(r, &t, "created "+untilText(t.Expires))
		resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp, resp.TokenID, resp.HMAC = t.Issued, t.Expires, t.ExpiresMax, t.ID, t.Secret
		return resp
	}
}

func (b *Broker) newToken(r *kafka.Request, req *kmsg.CreateDelegationTokenRequest) (meta.Token, *kcode.Refusal) {
	t := meta.Token{Owner: r.Principal, Requester: r.Principal}
	if req.OwnerPrincipalType != nil && req.OwnerPrincipalName != nil && *req.OwnerPrincipalName != "" {
		t.Owner = principalText(*req.OwnerPrincipalType, *req.OwnerPrincipalName)
	}
	if refused := mayAskForTokens(r); refused != nil {
		return t, refused
	}
	needsACL := t.Owner != t.Requester || b.authorizer.ACLs().HasRole(r.Principal)
	if needsACL && !b.granted(r, kmsg.ACLOperationCreateTokens, kmsg.ACLResourceTypeUser, t.Owner) {
		return t, kcode.Refuse(kcode.DelegationTokenAuthorizationFailed, "Delegation Token authorization failed.")
	}
	if kind, _ := principalParts(t.Owner); kind != "User" || len(req.Renewers) > renewersMax {
		return t, kcode.Refuse(kcode.InvalidPrincipalType, "Supplied principalType is not supported.")
	}
	for _, renewer := range req.Renewers {
		if renewer.PrincipalType != "User" {
			return t, kcode.Refuse(kcode.InvalidPrincipalType, "Supplied principalType is not supported.")
		}
		t.Renewers = append(t.Renewers, principalText(renewer.PrincipalType, renewer.PrincipalName))
	}
	if tokensOf(b.ctl.Image(), t.Requester) >= requesterTokensMax {
		return t, kcode.Refuse(kcode.PolicyViolation,
			"%s has requested %d delegation tokens, which is the limit.", t.Requester, requesterTokensMax)
	}
	t.ID, t.Secret = rand.Text(), b.newTokenSecret(r.Conn)
	t.Issued = b.opts.Now().UnixMilli()
	t.ExpiresMax = t.Issued + lifetime(req.MaxLifetimeMillis, tokenLifeMax)
	t.Expires = min(t.ExpiresMax, t.Issued+tokenLife.Milliseconds())
	return t, nil
}

func tokensOf(image *meta.Image, requester string) (n int) {
	for t := range image.Tokens() {
		if t.Requester == requester {
			n++
		}
	}
	return n
}
