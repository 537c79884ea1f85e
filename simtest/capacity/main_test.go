package capacity

import (
	"os"
	"testing"

	"posthouse/simtest"
)

func TestMain(m *testing.M) { os.Exit(simtest.RunStories(m)) }
