"""The extension ltree: paths of labels in a tree, and two kinds of patterns for them.

labels.py       the syntax of labels, and the words that match them
patterns.py     lquery, which matches a whole path:  Top.*{1,2}.sport*@.!football|tennis
searches.py     ltxtquery, which matches its labels wherever they stand:  Europe & !Transport*
paths.py        ltree, and the functions and operators of all three
"""
