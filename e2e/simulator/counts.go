package simulator

// expectedCounts returns the names of all that a long campaign must have done at least once.
func expectedCounts(realTime bool) (names []string) {
	for _, f := range faults {
		if f.name != hungDisk || realTime {
			names = append(names, "fault: "+f.name)
		}
	}
	for _, d := range disasters {
		names = append(names, "fault: "+d.name)
	}
	for _, op := range operations {
		names = append(names, "operation: "+op.name)
	}
	for _, c := range chores {
		names = append(names, "operation: "+c.name)
	}
	for name := range recoveries {
		names = append(names, "recovery: "+name)
	}
	return names
}
