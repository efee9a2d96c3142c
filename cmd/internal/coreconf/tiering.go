package coreconf

import (
	"fmt"

	"sluice/core/objstore"
)

// tierCacheMin lets one consumer read ahead.
const tierCacheMin = 32 << 20

// Tiering configures the store of tiered topics.
type Tiering struct {
	// Store for [tiered storage](../operate/tiered-storage.md), the same on all nodes: `s3://BUCKET/PREFIX`, or a
	// directory that all nodes share. An empty value turns tiered storage off.
	Location string `yaml:"location"`
	// Memory for records that consumers read from the store.
	CacheBytes int64 `yaml:"cacheBytes"`
}

func (t Tiering) validate() error {
	if err := objstore.CheckLocation(t.Location); err != nil {
		return fmt.Errorf("tiering.location: %w", err)
	}
	if t.CacheBytes < tierCacheMin {
		return fmt.Errorf("tiering.cacheBytes: %d: must be at least %d", t.CacheBytes, tierCacheMin)
	}
	return nil
}
