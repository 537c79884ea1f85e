package election

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"posthouse/mesh"
)

func TestConditionalCommandsAreAppliedToTheStateThatWasChecked(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		master := w.found(3, inMemory)
		propose := func(n *node, command string) string {
			result, err := n.Propose(t.Context(), []byte(command))
			if err != nil {
				t.Errorf("%s: %v", command, err)
			}
			return string(result)
		}
		// Without ordinary commands, exactly one of the conditional commands wins. With them, at most one does.
		for round := range 20 {
			var lines int
			if _, err := fmt.Sscanf(master.say("start"), "line %d", &lines); err != nil {
				t.Fatal(err)
			}
			hasOrdinary := round%2 == 1
			results := make([]string, 9)
			var writers sync.WaitGroup
			for i := range results {
				n := w.nodes[mesh.NodeID(1+i%3)]
				if hasOrdinary {
					writers.Go(func() { propose(n, fmt.Sprintf("o%d.%d ordinary", round, i)) })
				}
				writers.Go(func() {
					time.Sleep(time.Duration(round) * time.Microsecond)
					results[i] = propose(n, fmt.Sprintf("c%d.%d if-lines %d", round, i, lines))
				})
			}
			writers.Wait()
			winners := 0
			for _, result := range results {
				if result == fmt.Sprint("line ", lines+1) {
					winners++
				} else if result != "refused" {
					t.Errorf("a command that requires %d lines was applied as %s", lines, result)
				}
			}
			if !hasOrdinary && winners != 1 {
				t.Errorf("%d commands were applied, want 1", winners)
			}
		}
	})
}
