package appliance

import "posthouse/appliance/mailflow/footers"

func (n *Node) footers() *footers.Service {
	return footers.New(n.company(), n.logger("footers"))
}
