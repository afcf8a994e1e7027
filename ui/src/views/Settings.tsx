// Theme, time zone, shortcuts and the token, all stored in this browser.
import type { Signal } from "@preact/signals";
import { Info, Keyboard, KeyRound, Palette } from "lucide-preact";
import { useState } from "preact/hooks";
import { signIn, signOut, token } from "../api/session";
import { caller, phase } from "../api/socket";
import { Choice } from "../components/text";
import { isKeyListOpen } from "../keys";
import { look, singleKeys, zone } from "../state/route";
import "./Settings.css";

function SignIn() {
  const [secret, setSecret] = useState("");
  const [problem, setProblem] = useState("");
  const attempt = (work: Promise<void>) => {
    setProblem("");
    setSecret("");
    work.catch((error) => setProblem(error.message));
  };
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        attempt(signIn(secret.trim()));
      }}
    >
      <h2>
        <KeyRound />
        Sign in
      </h2>
      <p>
        {phase.value === "locked"
          ? "This server requires you to sign in."
          : caller.value && (
              <>
                You are <b>{caller.value.name}</b>, with the role <b>{caller.value.role}</b>.
              </>
            )}
      </p>
      <p class="quiet">
        Run <code>supvisors ui</code> on this host to get a sign-in link. To stay signed in when the
        server restarts, enter a token from <code>supvisors tokens add NAME --role operate</code>{" "}
        instead.
      </p>
      <div class="controls">
        <label>
          Token
          <input
            type="password"
            required
            autocomplete="off"
            value={secret}
            onInput={(event) => setSecret(event.currentTarget.value)}
          />
        </label>
        <button type="submit" class="primary">
          Sign in
        </button>
        {token.value && (
          <button type="button" onClick={() => attempt(signOut())}>
            Sign out
          </button>
        )}
      </div>
      {problem && (
        <p class="problem" role="alert">
          {problem}
        </p>
      )}
    </form>
  );
}

const bound = (setting: Signal<string>) => ({
  value: setting.value,
  choose: (value: string) => {
    setting.value = value;
  },
});

export function Settings() {
  if (phase.value === "locked")
    return (
      <div class="settings locked">
        <b class="logo">Supvisors</b>
        <SignIn />
      </div>
    );
  return (
    <div class="settings">
      <SignIn />
      <section>
        <h2>
          <Palette />
          Display
        </h2>
        <div class="controls">
          <Choice
            label="Theme"
            {...bound(look)}
            options={[["", "system default"], "light", "dark"]}
          />
          <Choice
            label="Time zone"
            {...bound(zone)}
            options={[
              ["", `local (${Intl.DateTimeFormat().resolvedOptions().timeZone})`],
              ["utc", "UTC"],
            ]}
          />
        </div>
      </section>
      <section>
        <h2>
          <Keyboard />
          Keyboard
        </h2>
        <div class="controls">
          <Choice
            label="Single-key shortcuts"
            {...bound(singleKeys)}
            options={[["", "on"], "off"]}
          />
          <button
            type="button"
            onClick={() => {
              isKeyListOpen.value = true;
            }}
          >
            Show shortcuts
          </button>
        </div>
      </section>
      <section>
        <h2>
          <Info />
          About
        </h2>
        <p>
          Supvisors {caller.value?.version} · <a href="#/api">HTTP API</a> ·{" "}
          <a href="licenses.txt">Third-party licences</a>
        </p>
      </section>
    </div>
  );
}
