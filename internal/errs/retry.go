package errs

// staleTriesMax limits the attempts of a change that conflicts with concurrent changes.
const staleTriesMax = 10

// RetryIfStale calls do again if it has failed because the bucket or the identities have changed
// concurrently.
func RetryIfStale(do func() error) (err error) {
	for range staleTriesMax {
		if err = do(); !Is(err, StaleIAM) && !Is(err, StaleBucket) {
			break
		}
	}
	return err
}
