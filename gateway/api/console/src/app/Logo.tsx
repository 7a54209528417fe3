export function Logo() {
  return (
    <span class="logo">
      <svg viewBox="0 0 32 32" aria-hidden="true">
        <rect width="32" height="32" rx="8" />
        <path d="M8 10h3m4 0h9M8 16h3m4 0h5M8 22h3m4 0h7" />
      </svg>
      minikv
    </span>
  );
}
