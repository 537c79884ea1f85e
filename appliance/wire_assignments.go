package appliance

import "posthouse/appliance/users/assignments"

func assignmentsPart(n *Node) Part {
	return assignments.New(assignments.Deps{State: n.state, Mail: store{n}.Mail, Note: n.references.Tracker().Note,
		Invalidate: n.references.Invalidate, RecordAudit: n.company().RecordAudit, Log: n.logger("assignments")}).Part()
}
