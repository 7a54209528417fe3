package monitor

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTrafficHasBoundedSeriesAndMakesRoomForActiveNames(t *testing.T) {
	var counted traffic
	e := &Ended{Origin: Origin{Start: time.Now()}, In: -1, Out: 7}
	for i := range trafficNamesMax + 3 {
		counted.count(fmt.Sprint(i), "", e)
	}
	rows := counted.rows()
	require.Len(t, rows, trafficNamesMax+1)
	require.Equal(t, trafficRow{name: trafficOthers, requests: 3, out: 21, last: e.Start}, rows[trafficOthers])
	require.Zero(t, testing.AllocsPerRun(10, func() { counted.count("0", "", e) }))

	e.Start = e.Start.Add(2 * trafficIdleMin)
	counted.count("1", "", e)
	counted.count("new", "", e)
	rows = counted.rows()
	require.Len(t, rows, 3)
	require.EqualValues(t, 2, rows["1"].requests)
	require.EqualValues(t, 1, rows["new"].requests)
}
