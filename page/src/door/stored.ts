// Values in the local storage of the browser. All tabs of one door share them.
import { type Signal, signal } from "@preact/signals";

/** Returns a signal that outlives the tab; "" stands for no value. */
export function stored(name: string): Signal<string> {
  const key = `supvisors.${name}`;
  const value = signal("");
  try {
    value.value = localStorage.getItem(key) ?? "";
    value.subscribe((text) =>
      text ? localStorage.setItem(key, text) : localStorage.removeItem(key),
    );
    addEventListener("storage", () => {
      value.value = localStorage.getItem(key) ?? "";
    });
  } catch (error) {
    console.warn(`${key} lasts only as long as this tab`, error);
  }
  return value;
}
