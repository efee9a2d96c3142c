package partition

// Replayable reports whether an entry can be applied again after the checkpoints that cover it are lost. An entry that
// swaps segments or adopts a partition cannot: it has consumed files that were prepared for it.
func (s *Set) Replayable(entry []byte) bool {
	kind, _, err := splitEntry(entry)
	return err != nil || kind != kindSwap && kind != kindAdopt
}
