package failover

import (
	"context"
	"encoding/json"
	"net/netip"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/textfit"
)

// PublicationKind is the label under which each office publishes its replica report to the other
// offices. Package publish uses it as both the kind and the name of that data.
const PublicationKind = "replicas"

// publishedReport holds an office's last drill, whether its replicas lack room or are current, which offices are near, and
// whether its backup folder is local.
var publishedReport = setting.Publication{Name: PublicationKind, IsForCandidates: true}

// report is what an office publishes about its replicas, as JSON. It changes rarely, and remains
// available at the other offices while the office is down.
type report struct {
	Version int `json:"v"` // always 1
	// NoRoomAt is the office that has no room for this office's replicas, if there is one.
	NoRoomAt mesh.NodeID     `json:"no_room_at,omitempty"`
	Drill    *apitypes.Drill `json:"drill,omitempty"`
	// LocalFolder is the backup folder, if it is on this office's own machine.
	LocalFolder string `json:"local_folder,omitempty"`
	// Near lists the offices that are at most maxSiteRTT away. Network is this office's local network, if there are any.
	Near    []mesh.NodeID `json:"near,omitempty"`
	Network netip.Prefix  `json:"network,omitzero"`
	// AreCurrent is set while the office has automatic failover, and no replica is more than maxCurrentLag behind.
	AreCurrent bool `json:"current,omitempty"`
}

// Limits on the text that one office can have the others display.
const (
	maxProblems  = 20
	maxTextBytes = 500
)

// decodeReport returns the zero value for data that is no report.
func decodeReport(data []byte) (r report) {
	if json.Unmarshal(data, &r) != nil || r.Version < 1 {
		return report{}
	}
	r.Drill = bounded(r.Drill)
	return r
}

// bounded shortens the problems of a drill, which may be nil, to the limits above.
func bounded(d *apitypes.Drill) *apitypes.Drill {
	if d != nil {
		d.Restored = shorten(d.Restored)
		d.Problems = d.Problems[:min(len(d.Problems), maxProblems)]
		for i, p := range d.Problems {
			d.Problems[i] = shorten(p)
		}
	}
	return d
}

func shorten(text string) string { return textfit.ShortenBytes(text, maxTextBytes) }

func (s *Service) reportOf(office mesh.NodeID) report {
	piece, _ := s.Publisher().Get(office, PublicationKind)
	return decodeReport(piece.Data)
}

// updateReport changes this office's report and stores it.
func (s *Service) updateReport(ctx context.Context, change func(*report)) error {
	s.publishing <- struct{}{}
	defer func() { <-s.publishing }()
	r := s.reportOf(s.Offices.Self())
	r.Version = 1
	change(&r)
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return s.Publisher().Set(ctx, PublicationKind, data)
}
