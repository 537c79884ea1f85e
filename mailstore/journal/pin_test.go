package journal

import "testing"

func TestPinsAndCompactionExcludeEachOther(t *testing.T) {
	var p pins
	const heldBefore, heldBriefly, unused = 1, 2, 3
	p.add(heldBefore)
	end := p.beginCompaction()
	p.add(heldBriefly)
	clear(p.held) // their new references may have come too late for Keeper.Live
	if p.tryDrop(heldBefore) || p.tryDrop(heldBriefly) {
		t.Error("a record that was pinned during the compaction is dropped")
	}
	if !p.tryDrop(unused) || p.add(unused) {
		t.Error("an unused record is kept, or is pinned while it is being dropped")
	}
	end()
	if p.add(unused) {
		t.Error("a record is pinned although a failed compaction may have dropped it")
	}
	defer p.beginCompaction()()
	if !p.tryDrop(heldBefore) {
		t.Error("a pin outlasts the next compaction")
	}
}
