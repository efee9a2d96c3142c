package edge

import (
	"fmt"
	"strings"

	"sluice/core/payload"
)

// poolBytesMax limits the name of a pool, which every record carries.
const poolBytesMax = 100

func validatePool(name string) error {
	if len(name) > poolBytesMax || strings.HasPrefix(name, "$") || payload.CleanText(name) != name {
		return fmt.Errorf("pool: %q: must be at most %d bytes of text, and not begin with $",
			payload.Abbreviate(name), poolBytesMax)
	}
	return nil
}

// pool returns the value of the header gateway.pool, or "".
func (c *Config) pool() string {
	if c.Pool == "" && c.Commands.Roaming {
		return payload.PoolRoaming
	}
	return c.Pool
}
