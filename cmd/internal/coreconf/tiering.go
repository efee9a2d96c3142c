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
	// Rate at which this node downloads objects to verify their checksums, each once in 30 days. -1 disables that;
	// their presence and size are still verified.
	ScrubBytesPerSecond int64 `yaml:"scrubBytesPerSecond"`
}

func (t Tiering) validate() error {
	if err := objstore.CheckLocation(t.Location); err != nil {
		return fmt.Errorf("tiering.location: %w", err)
	}
	if t.CacheBytes < tierCacheMin {
		return fmt.Errorf("tiering.cacheBytes: %d: must be at least %d", t.CacheBytes, tierCacheMin)
	}
	if t.ScrubBytesPerSecond != -1 && t.ScrubBytesPerSecond < scrubBytesMin {
		return fmt.Errorf("tiering.scrubBytesPerSecond: %d: must be -1 (no checksums) or at least %d",
			t.ScrubBytesPerSecond, scrubBytesMin)
	}
	return nil
}
