package node

import (
	"fmt"

	"minikv/internal/ops"
)

// announceSoftDelete says that deleted data stays on the disks for a while.
func (n *Node) announceSoftDelete() {
	meta := n.storage.metadata()
	if meta == nil {
		return
	}
	if period := meta.Layout().GetCluster().GetKeepS(); period > 0 {
		fmt.Fprintf(n.opt.Out, "Soft delete: deleted and overwritten objects are kept for %s, within a space limit (minikv undo --help)\n",
			ops.PeriodText(period))
	}
}
