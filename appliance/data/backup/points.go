package backup

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net"
	"slices"
	"strconv"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// Point describes a restore point: a backup that is kept so that it can be restored after newer ones
// are made.
type Point = apitypes.RestorePoint

// ListPoints returns the restore points of a node at the destination, oldest first. It returns none
// if the destination keeps only the latest backup.
func ListPoints(ctx context.Context, nodeID mesh.NodeID, dial Dial) (points []Point, err error) {
	err = ask(ctx, dial, "points "+nodeID.String(), func(r *bufio.Reader, _ net.Conn) error {
		return json.NewDecoder(io.LimitReader(r, maxLine)).Decode(&points)
	})
	return points, err
}

// AtPoint wraps dial so that List, Fetch and FetchOffice read the restore point with the given ID
// instead of the latest backup. If there is no such point, List returns an empty Summary.
func AtPoint(dial Dial, id int) Dial {
	return func(ctx context.Context) (net.Conn, error) {
		c, err := dial(ctx)
		if err != nil {
			return nil, err
		}
		if _, err := io.WriteString(c, "at "+strconv.Itoa(id)+" "); err != nil {
			c.Close()
			return nil, err
		}
		return c, nil
	}
}

// versionOf returns the version of one of the backup's files, or 0 if the backup is not a restore point.
func (x *Summary) versionOf(file string) int {
	if len(x.Versions) == 0 || x.versionByFile != nil {
		return x.versionByFile[file]
	}
	if i := slices.Index(x.Files, file); i >= 0 && i < len(x.Versions) {
		return x.Versions[i]
	}
	return 0
}

// indexVersions makes versionOf take constant time.
func (x *Summary) indexVersions() {
	x.versionByFile = make(map[string]int, len(x.Versions))
	for i := range min(len(x.Files), len(x.Versions)) {
		x.versionByFile[x.Files[i]] = x.Versions[i]
	}
}

// points returns a node's restore points, oldest first.
func (s *Store) points(of mesh.NodeID) ([]Point, error) {
	dir, x := s.last(of)
	if x.Omitted.Files > 0 && s.knownPoints != nil { // loading the history could take longer than the caller waits
		if points, ok := s.knownPoints(dir); ok {
			return points, nil
		}
	}

	h, err := s.snapshot(dir)
	if err != nil {
		return nil, err
	}
	return h.points(), nil
}

// points returns the history's restore points, oldest first.
func (h *history) points() []Point {
	points := retain(h.manifests, h.policy.Applied)
	damaged := h.damagedPositions()
	for i, m := range h.manifests {
		points[i].IsDamaged = slices.ContainsFunc(damaged, m.members.has)
	}
	return points
}
