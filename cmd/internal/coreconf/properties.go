package coreconf

import (
	"fmt"

	"sluice/core/meta"
)

// Properties are Kafka broker settings by their Kafka names, such as transaction.max.timeout.ms.
type Properties map[string]string

func (p Properties) validate() error {
	if err := meta.Properties(p).Validate(); err != nil {
		return fmt.Errorf("properties: %w", err)
	}
	return nil
}
