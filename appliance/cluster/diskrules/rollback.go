package diskrules

import (
	"context"
	"path/filepath"
	"time"

	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mesh/domain"
)

// Part maintains an empty file at a candidate while an encrypted office exists or isExpected. packaging/debian/check-rollback
// looks for that file instead of asking the node, because a rollback often follows the node's failure.
func Part(h part.Host, isExpected func() bool) part.Part {
	path := filepath.Join(h.Config.ContainerDir(), "unlocks-offices")
	step := func(context.Context) (time.Duration, error) {
		_, readErr := h.Env.Files.Read(path)
		hasEncrypted := len(diskstate.Encrypted(h.Company.State())) > 0 || isExpected()
		isNeeded := hasEncrypted && h.Offices.IsCandidate(h.Offices.Self())

		switch {
		case isNeeded == (readErr == nil):
			return task.UntilWoken, nil
		case isNeeded:
			return task.UntilWoken, h.Env.Files.Write(path, nil, 0o600)
		}
		return task.UntilWoken, h.Env.Files.Remove(path)
	}

	var wake task.Signal
	return part.Part{
		Name:     "disk rules",
		OnChange: func(domain.Change) { wake.Notify() },
		Tasks:    []task.Task{{Name: "rollback guard", Wake: &wake, Step: step}},
	}
}
