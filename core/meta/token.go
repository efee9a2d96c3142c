package meta

import (
	"iter"

	"sluice/core/kafka/kcode"
)

// tokensMax is how many delegation tokens a cluster has at most: every node holds them in memory.
// Limit: Delegation tokens in a cluster.
const tokensMax = 100_000

// Token is a delegation token (KIP-48): whoever has its secret acts for its owner until it expires. Times are in ms since 1970.
type Token struct {
	ID        string   `cbor:"1,keyasint"`
	Owner     string   `cbor:"2,keyasint"` // as Kafka writes it: "User:alice"
	Requester string   `cbor:"3,keyasint"`
	Renewers  []string `cbor:"4,keyasint,omitempty"`
	Issued    int64    `cbor:"5,keyasint"`
	Expires   int64    `cbor:"6,keyasint"`
	// ExpiresMax is what Expires can be renewed to.
	ExpiresMax int64 `cbor:"7,keyasint"`
	// Secret is the HMAC that its holder has as a password.
	Secret []byte `cbor:"8,keyasint" json:"-"`
}

// AlterTokens stores and deletes delegation tokens.
type AlterTokens struct {
	Put    []Token  `cbor:"1,keyasint,omitempty"`
	Delete []string `cbor:"2,keyasint,omitempty"` // by id
}

func (c *AlterTokens) apply(t *transition) Result {
	for _, id := range c.Delete {
		t.tokens = t.tokens.drop(id)
	}
	for _, token := range c.Put {
		if _, known := t.tokens.get(token.ID); !known && t.tokens.len() >= tokensMax {
			return Result{Err: kcode.Refuse(kcode.PolicyViolation,
				"The cluster has %d delegation tokens, which is the limit.", tokensMax)}
		}
		t.tokens = t.tokens.put(token.ID, token)
	}
	return Result{}
}

// Token returns a delegation token by its id.
func (i *Image) Token(id string) (Token, bool) { return i.tokens.get(id) }

// Tokens walks all delegation tokens by id, the expired ones too.
func (i *Image) Tokens() iter.Seq[Token] {
	return func(yield func(Token) bool) {
		for _, t := range i.tokens.all() {
			if !yield(t) {
				return
			}
		}
	}
}
