package node

import (
	"fmt"
	"io"

	"minikv/internal/ops"
)

// announceSoftDelete prints how long deleted objects are kept.
func (n *Node) announceSoftDelete(out io.Writer) {
	meta := n.backend.metadata()
	if meta == nil || meta.Layout().GetCluster() == nil {
		return
	}
	period := meta.Layout().GetCluster().GetKeepS()
	if period > 0 {
		fmt.Fprintf(out, "Soft delete: deleted and overwritten objects are kept for %s, within a space limit (minikv undo --help)\n",
			ops.PeriodText(period))
	}
}
