// Values in the browser's local storage, shared by all tabs of one server.
import { type Signal, signal } from "@preact/signals";

/** "" or a sub-path such as "alpha/". A proxy may publish several hosts under one origin. */
const BASE = new URL(".", location.href).pathname.slice(1);

/** Returns a signal that is persisted in local storage; "" means no value. */
export function stored(name: string): Signal<string> {
  const key = `${BASE}supvisors.${name}`;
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
