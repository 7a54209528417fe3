import { computed, effect, signal } from "@preact/signals";

export type Theme = "system" | "light" | "dark";

export const theme = signal((localStorage.getItem("minikv:theme") ?? "system") as Theme);

const media = matchMedia("(prefers-color-scheme: dark)");
const systemDark = signal(media.matches);
media.addEventListener("change", () => {
  systemDark.value = media.matches;
});

export const isDark = computed(() => (theme.value === "system" ? systemDark.value : theme.value === "dark"));

effect(() => {
  localStorage.setItem("minikv:theme", theme.value);
  document.documentElement.dataset.theme = isDark.value ? "dark" : "light";
});
