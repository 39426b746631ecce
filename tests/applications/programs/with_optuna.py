"""Optuna: two workers run the trials of one study, and the day reads what they have found."""

import io
from contextlib import redirect_stderr

import optuna
from common import NAMES, URL, WORD, request, serve_requests
from optuna.trial import TrialState

TRIALS = 25  # of each worker
optuna.logging.set_verbosity(optuna.logging.WARNING)
storage = optuna.storages.RDBStorage(URL.replace("postgresql:", "postgresql+psycopg2:"))


def objective(trial):
    x = trial.suggest_float("x", -10, 10)
    trial.suggest_categorical("kind", ["plain", "fancy"])
    trial.set_user_attr("worker", NAMES[0])
    for step in range(3):
        trial.report(abs(x) / (1 + step), step)
    if trial.number % 10 == 9:
        raise optuna.TrialPruned
    return (x - 2) ** 2


def migrate():
    with redirect_stderr(io.StringIO()):  # Alembic reports there
        storage.upgrade()
    optuna.create_study(study_name="square", storage=storage, load_if_exists=True)


def optimize():
    optuna.load_study(study_name="square", storage=storage).optimize(objective, n_trials=TRIALS)


def day():
    study = optuna.load_study(study_name="square", storage=storage)
    study.enqueue_trial({"x": 2, "kind": "plain"})
    request()
    assert [trial.number for trial in study.trials] == list(range(2 * TRIALS))
    assert {trial.user_attrs["worker"] for trial in study.trials} == {"a", "b"}
    assert len(study.get_trials(states=[TrialState.PRUNED])) == TRIALS // 5
    assert (study.best_value, study.best_params) == (0, {"x": 2, "kind": "plain"})
    assert optuna.load_study(study_name="past 7", storage=storage).best_trial.number == 0
    optuna.delete_study(study_name="square", storage=storage)
    assert len(optuna.get_all_study_names(storage)) == 100


{"migrate": migrate, "work": lambda: serve_requests(optimize), "day": day}[WORD]()
