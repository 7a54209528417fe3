export function createBucket(): void {}
