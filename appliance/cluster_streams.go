package appliance

import (
	"context"
	"net"
	"time"
)

// endWith has what is read from and written to conn fail once ctx has ended,
// until stop is called.
func endWith(ctx context.Context, conn net.Conn) (stop func() bool) {
	return context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
}
