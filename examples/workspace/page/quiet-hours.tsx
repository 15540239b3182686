// A dialog for the user's weekly quiet hours.
import { useRef, useState, type SubmitEvent } from 'react';
import type { DndPeriod, DndSchedule, Weekday } from 'rollcall-client';
import { useDnd, useRollcall } from 'rollcall-client/react';

const DAYS: Weekday[] = ['mon', 'tue', 'wed', 'thu', 'fri', 'sat', 'sun'];
const NIGHTS: DndPeriod = { days: DAYS, from: '22:00', to: '07:00' };
/** The server's limit. */
const PERIODS_MAX = 28;

export function QuietHours() {
  const dnd = useDnd();
  const dialog = useRef<HTMLDialogElement>(null);
  const [isOpen, setOpen] = useState(false);
  if (!dnd) return null;

  function open() {
    setOpen(true);
    dialog.current?.showModal();
  }

  return (
    <div id="quiet">
      {dnd.until && (
        <p>
          Paused until{' '}
          {new Date(dnd.until).toLocaleString([], {
            month: 'short',
            day: 'numeric',
            hour: 'numeric',
            minute: '2-digit',
          })}
        </p>
      )}
      <button onClick={open}>Quiet hours: {dnd.schedule ? 'on' : 'off'}</button>
      <dialog ref={dialog} aria-labelledby="quiet-title" onClose={() => setOpen(false)}>
        <h2 id="quiet-title">Quiet hours</h2>
        {isOpen && <ScheduleForm saved={dnd.schedule} close={() => dialog.current?.close()} />}
      </dialog>
    </div>
  );
}

function ScheduleForm({ saved, close }: { saved: DndSchedule | null; close: () => void }) {
  const rollcall = useRollcall();
  const [timeZone, setTimeZone] = useState(saved?.timeZone ?? Intl.DateTimeFormat().resolvedOptions().timeZone);
  // The browser's list lacks UTC and aliases.
  const [zones] = useState(() => [...new Set([timeZone, 'UTC', ...Intl.supportedValuesOf('timeZone')])].sort());
  const [periods, setPeriods] = useState(saved?.periods ?? [NIGHTS]);
  const [problem, setProblem] = useState('');
  const finish = (call: Promise<unknown>) =>
    void call.then(close, (error: unknown) => setProblem((error as Error).message));

  function save(event: SubmitEvent) {
    event.preventDefault();
    if (periods.some(({ days }) => !days.length)) setProblem('Choose at least one day for each period.');
    // Saving restarts a period that the user has ended.
    else if (periods === saved?.periods && timeZone === saved.timeZone) close();
    else finish(periods.length ? rollcall.setDndSchedule({ timeZone, periods }) : rollcall.deleteDndSchedule());
  }

  return (
    <form onSubmit={save}>
      <p>You appear as “Do not disturb”, and keep your status text. A period can end on the next day.</p>
      {periods.map((period, at) => (
        <PeriodFields
          key={at}
          number={at + 1}
          period={period}
          change={(changes) => setPeriods(periods.with(at, { ...period, ...changes }))}
          remove={() => setPeriods(periods.toSpliced(at, 1))}
        />
      ))}
      <button type="button" disabled={periods.length >= PERIODS_MAX} onClick={() => setPeriods([...periods, NIGHTS])}>
        Add a period
      </button>
      <label>
        Time zone
        <select value={timeZone} onChange={({ target }) => setTimeZone(target.value)}>
          {zones.map((zone) => (
            <option key={zone}>{zone}</option>
          ))}
        </select>
      </label>
      {problem && <p role="alert">{problem}</p>}
      <div className="actions">
        {saved && (
          <button type="button" onClick={() => finish(rollcall.deleteDndSchedule())}>
            Turn off
          </button>
        )}
        <button type="button" onClick={close}>
          Cancel
        </button>
        <button type="submit">Save</button>
      </div>
    </form>
  );
}

interface PeriodProps {
  number: number;
  period: DndPeriod;
  change: (changes: Partial<DndPeriod>) => void;
  remove: () => void;
}

function PeriodFields({ number, period: { days, from, to }, change, remove }: PeriodProps) {
  const toggle = (day: Weekday) => change({ days: DAYS.filter((each) => days.includes(each) !== (each === day)) });
  return (
    <fieldset aria-label={`Period ${String(number)}`}>
      <div className="days">
        {DAYS.map((day) => (
          <button key={day} type="button" aria-pressed={days.includes(day)} onClick={() => toggle(day)}>
            {day}
          </button>
        ))}
      </div>
      <label>
        From
        <input type="time" required value={from} onChange={({ target }) => change({ from: target.value })} />
      </label>
      <label>
        To
        <input type="time" required value={to} onChange={({ target }) => change({ to: target.value })} />
      </label>
      <button type="button" aria-label="Remove" title="Remove" onClick={remove}>
        ×
      </button>
    </fieldset>
  );
}
